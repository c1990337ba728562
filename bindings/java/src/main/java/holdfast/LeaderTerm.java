package holdfast;

import java.io.InterruptedIOException;
import java.net.SocketTimeoutException;
import java.nio.channels.ClosedByInterruptException;
import java.util.HashSet;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Runs a leader's work for one term. The work has its own thread, because on the caller's thread
 * the interrupt for a loss could hide the interrupt for a shutdown.
 */
final class LeaderTerm {
  // How often to check for a closing client, and for a loss. Grant.lost() can be late, because one
  // of the program's callbacks may block its thread.
  private static final long CHECK_EVERY_MS = 100;

  final Grant grant;
  private final Leaders leaders;
  private final long ttlMs;
  private final Runnable onOverdue;
  private final Thread worker;
  // Thread.join() would pin a virtual caller to its carrier for the whole term, before Java 24.
  private final CountDownLatch returned = new CountDownLatch(1);
  private final AtomicBoolean isLost = new AtomicBoolean();
  private volatile boolean isShuttingDown;
  private boolean wasCallerInterrupted;
  private volatile Throwable failure;

  /** Calls onOverdue, which must not block, if the work hasn't returned ttlMs after a loss. */
  LeaderTerm(Grant grant, LeaderWork work, Leaders leaders, long ttlMs, Runnable onOverdue) {
    this.grant = grant;
    this.leaders = leaders;
    this.ttlMs = ttlMs;
    this.onOverdue = onOverdue;
    worker = new Thread(() -> call(work), "holdfast-leader");
  }

  /** Waits for the work, and returns its failure or null. It keeps the interrupt status. */
  Throwable run() {
    if (Thread.currentThread().isInterrupted() || leaders.isClosing() || !grant.held()) {
      return null;
    }
    try {
      worker.start();
    } catch (OutOfMemoryError noThread) {
      return noThread;
    }
    grant.lost().thenRun(this::onLoss);
    while (isWorking() && grant.held()) {
      awaitBriefly();
    }
    if (isWorking()) {
      onLoss();
      awaitAfterLoss();
    }
    if (wasCallerInterrupted) {
      Thread.currentThread().interrupt();
    }
    return failure;
  }

  private void awaitAfterLoss() {
    long overdueAtMs = Clock.awakeMs() + ttlMs;
    while (isWorking() && Clock.awakeMs() < overdueAtMs) {
      awaitBriefly();
    }
    if (isWorking()) {
      onOverdue.run();
    }
    while (isWorking()) {
      awaitBriefly();
    }
  }

  boolean isWorking() {
    return returned.getCount() > 0;
  }

  boolean isWorkOnThisThread() {
    return Thread.currentThread() == worker;
  }

  private void awaitBriefly() {
    try {
      returned.await(CHECK_EVERY_MS, TimeUnit.MILLISECONDS);
    } catch (InterruptedException shutdown) {
      wasCallerInterrupted = true;
    }
    if (wasCallerInterrupted || leaders.isClosing()) {
      onShutdown();
    }
  }

  private void call(LeaderWork work) {
    try {
      work.run(grant);
    } catch (Throwable thrown) {
      boolean wasInterrupted = isShuttingDown || isLost.get();
      if (!(wasInterrupted && isCancellation(thrown))) {
        failure = thrown;
      }
    } finally {
      returned.countDown();
    }
  }

  private void onLoss() {
    if (!isLost.getAndSet(true)) {
      worker.interrupt();
    }
  }

  private void onShutdown() {
    if (!isShuttingDown) {
      isShuttingDown = true;
      grant.beginShutdown(); // first, so that work which catches the interrupt sees the reason
      worker.interrupt();
    }
  }

  /** Code that can't throw InterruptedException wraps it, so this follows the chain of causes. */
  private static boolean isCancellation(Throwable thrown) {
    var seen = new HashSet<Throwable>();
    for (Throwable e = thrown; e instanceof Exception && seen.add(e); e = e.getCause()) {
      if (e instanceof InterruptedException || e instanceof CancellationException
          || e instanceof ClosedByInterruptException
          || (e instanceof InterruptedIOException && !(e instanceof SocketTimeoutException))) {
        return true;
      }
    }
    return false;
  }
}

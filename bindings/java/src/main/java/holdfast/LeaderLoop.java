package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.util.HashSet;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** One call of Client.lead(), on the caller's thread. An interrupt of that thread is a shutdown. */
final class LeaderLoop {
  private static final long PAUSE_MS = 1000;
  private static final String HAS_ENDED = "lead() has ended, and won't campaign again";

  private final Client client;
  private final Leaders leaders;
  private final Log log;
  private final String name;
  private final LeaderWork work;
  private final String[] retriedCodes; // those of a campaign's temporary errors
  private final CountDownLatch returned = new CountDownLatch(1);
  private volatile LeaderTerm term; // null unless the work is running or about to start

  LeaderLoop(Client client, Leaders leaders, Log log, String name, LeaderWork work,
      String... retriedCodes) {
    this.client = client;
    this.leaders = leaders;
    this.log = log;
    this.name = name;
    this.work = work;
    this.retriedCodes = retriedCodes;
  }

  void run(String value, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    leaders.add(this);
    try {
      serveTerms(value, options);
      warn(HAS_ENDED + ": the work returned");
    } catch (ExecutionException failed) {
      warn(HAS_ENDED + ": the work failed", failed.getCause());
      throw failed;
    } catch (HoldfastException error) {
      reportEnd(error);
      throw error;
    } catch (RuntimeException | Error error) {
      warn(HAS_ENDED, error);
      throw error;
    } finally {
      leaders.remove(this);
      returned.countDown();
    }
  }

  /** Waits for at most this time until run() has returned. */
  void awaitReturn(long ms) throws InterruptedException {
    returned.await(ms, TimeUnit.MILLISECONDS);
  }

  boolean isWorkOnThisThread() {
    LeaderTerm current = term;
    return current != null && current.isWorkOnThisThread();
  }

  /** Leaves the lease to expire if the work is still running. It runs on the loop. */
  void leaveIfWorking() {
    LeaderTerm current = term;
    if (current != null && current.isWorking() && current.grant.leaveToExpire()) {
      log.enqueue(lineOf(
          "the client is closed, but the work has not returned, so its lease is left to expire"));
    }
  }

  void reportEnd(HoldfastException error) {
    if (!hasCode(error, "closed")) {
      warn(HAS_ENDED + ": " + error.getMessage());
    }
  }

  private void serveTerms(String value, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    Objects.requireNonNull(work, "work");
    while (!leaders.isClosing()) {
      boolean isFinished = false;
      try {
        isFinished = serveTerm(client.campaign(name, value, options), options.terms().ttlMs());
      } catch (HoldfastException error) {
        throwIfInterrupted();
        if (!hasCode(error, retriedCodes) || OtherCells.isReplaced(error)) {
          throw error;
        }
        warn("the campaign failed, and will be retried: " + error.getMessage());
      }
      throwIfInterrupted();
      if (isFinished && !leaders.isClosing()) {
        return;
      }
      leaders.pause(PAUSE_MS);
    }
    throwIfInterrupted();
    throw HoldfastException.closed();
  }

  /** Runs the work, and resigns. Returns false if the term counts as lost. */
  private boolean serveTerm(Grant grant, long ttlMs) throws ExecutionException {
    term = new LeaderTerm(grant, work, leaders, ttlMs, () -> warnOverdue(ttlMs));
    Throwable failure = term.run();
    term = null;
    // held() can't classify a failure: after a forced release, a fenced write fails before the
    // client notices the loss.
    Throwable resignError = resign(grant);
    if (failure != null) {
      boolean isShuttingDown = Thread.currentThread().isInterrupted() || leaders.isClosing();
      if (resignError == null && isOutage(failure) && !isShuttingDown) {
        warn("the work failed in an outage, and will run again", failure);
        return false;
      }
      if (resignError == null || failure instanceof Error) {
        throw new ExecutionException(failure);
      }
      warn("the work failed in a term that counts as lost", failure);
      return false;
    }
    if (resignError instanceof LockLostException) {
      return false;
    }
    if (resignError != null) {
      warn("the resignation is unconfirmed: " + HoldfastException.describe(resignError));
    }
    return true;
  }

  /** True if the outermost HoldfastException in the chain of causes has the code unavailable. */
  private static boolean isOutage(Throwable failure) {
    var seen = new HashSet<Throwable>();
    for (Throwable e = failure; e instanceof Exception && seen.add(e); e = e.getCause()) {
      if (e instanceof HoldfastException) {
        return hasCode(e, "unavailable");
      }
    }
    return false;
  }

  /** Returns null if the cell confirms. Unlike Grant.close(), it waits despite an interrupt. */
  private static Throwable resign(Grant grant) {
    try {
      grant.release().join();
      return null;
    } catch (CompletionException error) {
      return error.getCause();
    }
  }

  private static void throwIfInterrupted() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }

  /** Logs on another thread, because this one must stay free to pass on a shutdown. */
  private void warnOverdue(long ttlMs) {
    String seconds = BigDecimal.valueOf(ttlMs, 3).stripTrailingZeros().toPlainString();
    String line = lineOf("the leadership ended " + seconds + " s ago, but the work has not"
        + " returned, and may overlap with the next leader's");
    Loop.start(() -> {
      log.enqueue(line);
      return CompletableFuture.completedFuture(null);
    });
  }

  private void warn(String text) {
    log.warn(lineOf(text));
  }

  /** The stack trace is part of the message, because a logger would print it without escaping. */
  private void warn(String text, Throwable failure) {
    var trace = new StringWriter();
    String cause;
    try {
      cause = failure.toString();
      failure.printStackTrace(new PrintWriter(trace));
    } catch (RuntimeException brokenMessage) { // it must not replace the failure
      cause = failure.getClass().getName();
    }
    String indented = Stream.of(trace.toString().split(System.lineSeparator()))
        .map(line -> "\n  " + Messages.printable(line.replace("\t", "  ")))
        .collect(Collectors.joining());
    log.warn(lineOf(text + ": " + cause) + indented);
  }

  private String lineOf(String text) {
    return Messages.printable("election " + Json.write(name) + ": " + text);
  }
}

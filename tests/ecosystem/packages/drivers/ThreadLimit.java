import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.SECONDS;

import holdfast.Client;
import holdfast.Grant;
import holdfast.HoldfastException;
import holdfast.LockLostException;
import holdfast.LockOptions;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.logging.Logger;

/** The program of java_threads_test.py. Run it with assertions enabled. */
final class ThreadLimit {
  private static final long PATIENCE_S = 30;
  private static final Duration SHORT_TTL = Duration.ofSeconds(5);
  private static final LockOptions OPTIONS = LockOptions.defaults().withTtl(Duration.ofMinutes(10));
  private static final LockOptions SOON_LOST = OPTIONS.withMaxHold(Duration.ofMillis(100));
  private static final Logger LOGGER = Logger.getLogger("holdfast");

  private final Process shell = new ProcessBuilder("sh").start();
  private final Client client = Client.connect();
  private final String name;

  private ThreadLimit(String name) throws IOException {
    this.name = name;
  }

  private void callsOfAnIdleClientFailAndAcquireNothingLater() throws Exception {
    allowThreads(false);
    final Client other = Client.connect();
    assert isUnavailable(client.lockAsync(name, OPTIONS));
    assert isUnavailable(client.withLockAsync(name, OPTIONS, Grant::lost));
    other.close();
    allowThreads(true);
    client.tryLock(name).orElseThrow().close();
  }

  private void workWithoutThreadFailsAndReleasesTheLock() throws Exception {
    assert failure(client.withLockAsync(name, OPTIONS, Grant::lost)) instanceof OutOfMemoryError;
    assert client.describe(name).holders().isEmpty();
  }

  private void leaderWithoutThreadResignsAndFails() throws Exception {
    try {
      client.lead(name, "host", OPTIONS, Grant::token);
      assert false;
    } catch (ExecutionException failed) {
      assert failed.getCause() instanceof OutOfMemoryError;
    }
    assert client.leader(name).isEmpty();
  }

  private void otherCallsNeedNoNewThread() throws Exception {
    assert get(client.withLockAsync(name, OPTIONS, g -> completedFuture(g.held()), Runnable::run));
    Grant first = client.campaign(name, "first", OPTIONS);
    try (var observer = client.observe(name)) {
      assert observer.next().orElseThrow().token() == first.token();
      get(first.releaseAsync());
      assert observer.next().isEmpty();
    }
    client.describe("dropped"); // its stream is closed, so the client must reconnect
  }

  private void blockedCallbackDelaysNoLossNoLogAndNoUnlock() throws Exception {
    var logged = new CompletableFuture<Void>();
    LOGGER.setFilter(line -> line.getMessage().contains("lost the lock") && logged.complete(null));
    var started = new CompletableFuture<Void>();
    var mayFinish = new CompletableFuture<Void>();
    final var blocked = client.withLockAsync(name + "/blocked", OPTIONS, grant -> {
      started.complete(null);
      return completedFuture(mayFinish.join());
    }, Runnable::run);
    get(started);
    get(client.lock(name, SOON_LOST).lost());
    get(logged);
    var lock = client.reentrantLock(name, OPTIONS);
    lock.lock();
    lock.unlock();

    Grant last = client.lock(name, OPTIONS);
    var queued = last.releaseAsync();
    last.close();
    allowThreads(true);
    get(queued);
    mayFinish.complete(null);
    get(blocked);
  }

  private void threadsExitAfterCloseAndLateWorkStillCompletes() throws Exception {
    var started = new CompletableFuture<Grant>();
    var stage = new CompletableFuture<Void>();
    final var result = client.withLockAsync(name, OPTIONS, grant -> {
      started.complete(grant);
      return stage;
    });
    Grant grant = get(started);
    allowThreads(false);
    client.close();
    get(grant.lost());
    awaitExitOf("holdfast");
    stage.complete(null);
    assert failure(result) instanceof LockLostException;
  }

  private void run() throws Exception {
    callsOfAnIdleClientFailAndAcquireNothingLater();
    final Grant healthy = client.lock(name + "/healthy", OPTIONS.withTtl(SHORT_TTL));
    allowThreads(false);
    final long expiryNs = System.nanoTime() + SHORT_TTL.toNanos();
    awaitExitOf("holdfast-blocking");
    workWithoutThreadFailsAndReleasesTheLock();
    leaderWithoutThreadResignsAndFails();
    otherCallsNeedNoNewThread();
    await(() -> System.nanoTime() > expiryNs);
    healthy.close();
    blockedCallbackDelaysNoLossNoLogAndNoUnlock();
    threadsExitAfterCloseAndLateWorkStillCompletes();
  }

  /** With a limit of 1, not even a thread that exits makes room for another. */
  private void allowThreads(boolean allows) throws IOException {
    String limit = allows ? "$(prlimit --nproc --raw --noheadings --output SOFT)" : "1";
    shell.outputWriter().append("prlimit --pid $PPID --nproc=" + limit + ":; echo $?\n").flush();
    assert shell.inputReader().readLine().equals("0");
  }

  private static void awaitExitOf(String prefix) throws Exception {
    await(() -> Thread.getAllStackTraces().keySet().stream()
        .noneMatch(thread -> thread.getName().startsWith(prefix)));
  }

  private static void await(Callable<Boolean> condition) throws Exception {
    long beganNs = System.nanoTime();
    while (!condition.call()) {
      assert System.nanoTime() - beganNs < SECONDS.toNanos(PATIENCE_S);
      Thread.sleep(50);
    }
  }

  private static boolean isUnavailable(CompletableFuture<?> future) throws Exception {
    return failure(future) instanceof HoldfastException error && error.code.equals("unavailable");
  }

  private static Throwable failure(CompletableFuture<?> future) throws Exception {
    return get(future.handle((value, error) -> error));
  }

  private static <T> T get(Future<T> future) throws Exception {
    return future.get(PATIENCE_S, SECONDS);
  }

  /** Takes the name of a lock. */
  public static void main(String[] args) throws Exception {
    new ThreadLimit(args[0]).run();
  }
}

package holdfast;

import static holdfast.HoldfastException.hasCode;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;

/**
 * Takes locks from one cell. All threads may share it. Each hold has a session to itself, so two
 * threads exclude each other as two machines do, and no lock is reentrant.
 *
 * <p>An interrupt ends a wait at once. A call fails with the code unavailable if the cell opens no
 * session for 30 s.
 */
public final class Client implements AutoCloseable {
  static final long FOR_EVER_MS = Long.MAX_VALUE / 4;
  // The cell itself ends a wait at its timeout. A silent cell gets this much longer.
  private static final long TIMEOUT_GRACE_MS = 500;
  private static final long SHORTEST_PATIENCE_MS = 2000;

  private final Cell cell;
  private final Pool pool;
  private final Scope scope = new Scope();

  private Client(Config config) {
    cell = new Cell(config, Log.toSystemLogger());
    pool = new Pool(cell);
  }

  /** Connects as the environment says. */
  public static Client connect() {
    return connect(Config.fromEnvironment());
  }

  /** Connects to these endpoints, with the environment's TLS files. */
  public static Client connect(List<String> endpoints) {
    return connect(Config.fromEnvironment().withEndpoints(endpoints));
  }

  /**
   * Checks the configuration. It sends nothing: the first lock does.
   *
   * @throws IllegalArgumentException if an endpoint or a TLS file can't be used
   */
  public static Client connect(Config config) {
    return new Client(config);
  }

  /** Waits for an exclusive lock. */
  public Grant lock(String name) throws HoldfastException, InterruptedException {
    return lock(name, LockOptions.defaults());
  }

  /** Waits for the lock. */
  public Grant lock(String name, LockOptions options)
      throws HoldfastException, InterruptedException {
    return await(name, options, FOR_EVER_MS).orElseThrow();
  }

  /** Gives nothing if the lock is taken. */
  public Optional<Grant> tryLock(String name) throws HoldfastException, InterruptedException {
    return tryLock(name, Duration.ZERO);
  }

  /** Gives nothing if the lock is still taken after the timeout. */
  public Optional<Grant> tryLock(String name, Duration timeout)
      throws HoldfastException, InterruptedException {
    return tryLock(name, timeout, LockOptions.defaults());
  }

  /** Gives nothing if the lock is still taken after the timeout. */
  public Optional<Grant> tryLock(String name, Duration timeout, LockOptions options)
      throws HoldfastException, InterruptedException {
    return await(name, options, millisOf(timeout));
  }

  /** Waits without a thread. To give up, cancel the future, or give it a timeout. */
  public CompletableFuture<Grant> lockAsync(String name, LockOptions options) {
    return start(name, options, FOR_EVER_MS, Loop.BLOCKING);
  }

  /** Says who holds the lock, and how many wait. It needs no session, and gives the cell 30 s. */
  public LockInfo describe(String name) throws HoldfastException, InterruptedException {
    if (!StandardCharsets.UTF_8.newEncoder().canEncode(name)) {
      throw new HoldfastException("invalidArgument", "the name must be valid Unicode", null);
    }
    String query = URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20");
    var request = new Request("GET", "/v1/lock?name=" + query, Map.of(), LockOptions.USUAL_TTL_MS);
    request.failsOnTls = true;
    request.check = answer -> answer.error() != null || answer.text("name").equals(name)
        ? null : "the answer doesn't describe the lock";
    var call = new Scope();
    try {
      Answer answer = Loop.await(Loop.start(() -> cell
          .within(Cell.OPEN_WITHIN_MS, new Scope(scope, call)).run(own -> cell.ask(request, own))));
      if (answer.error() != null) {
        throw answer.error();
      }
      return LockInfo.of(answer);
    } finally {
      Loop.MAIN.execute(() -> call.end(HoldfastException.closed()));
    }
  }

  /** Ends all waits and holds. It gives the cell 10 s; what is left then expires by itself. */
  @Override
  public void close() {
    Loop.start(() -> {
      scope.end(HoldfastException.closed());
      return pool.close().thenCompose(done -> cell.log.flush());
    }).join();
  }

  static long millisOf(Duration timeout) {
    return Math.max(0, Math.min(TimeUnit.MILLISECONDS.convert(timeout), FOR_EVER_MS));
  }

  private Optional<Grant> await(String name, LockOptions options, long timeoutMs)
      throws HoldfastException, InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    CompletableFuture<Grant> result = start(name, options, timeoutMs, Runnable::run);
    try {
      return Optional.ofNullable(Loop.await(result));
    } catch (InterruptedException interrupted) {
      if (!result.cancel(false)) {
        result.thenAcceptAsync(Client::abandon, Loop.MAIN);
      }
      throw interrupted;
    }
  }

  /** The future gives null if the lock stays taken. It is completed on `completing`. */
  private CompletableFuture<Grant> start(
      String name, LockOptions options, long timeoutMs, Executor completing) {
    var wish = new Session.Wish(options.body(name, timeoutMs > 0), timeoutMs);
    var result = new CompletableFuture<Grant>();
    // A thread that runs one callback of a future may run all the others. So the main thread must
    // never have a callback on the future that the user gets.
    var isOver = new CompletableFuture<Void>();
    result.whenComplete((grant, error) -> isOver.complete(null));
    Loop.start(() -> {
      Scope call = timeoutMs == 0 || timeoutMs == FOR_EVER_MS ? new Scope(scope)
          : cell.within(Math.max(timeoutMs + TIMEOUT_GRACE_MS, SHORTEST_PATIENCE_MS), scope);
      isOver.thenRunAsync(() -> call.end(HoldfastException.closed()), Loop.MAIN);
      return attempt(wish, options, call);
    }).whenComplete((grant, error) -> completing.execute(() -> {
      if (error != null) {
        result.completeExceptionally(Loop.unwrap(error));
      } else if (!result.complete(grant)) {
        Loop.MAIN.execute(() -> abandon(grant));
      }
    }));
    return result;
  }

  private CompletableFuture<Grant> attempt(Session.Wish wish, LockOptions options, Scope call) {
    return pool.take(options.terms(), call).thenCompose(session -> session.acquire(wish, call)
        .thenApply(holds -> {
          if (holds.isEmpty()) {
            pool.discard(session);
            return null;
          }
          return new Grant(pool, session, holds, options.maxHoldMs());
        })
        .exceptionallyCompose(error -> {
          if (hasCode(error, "wouldBlock", "lockDelay")) {
            pool.keepIdle(session);
            return completedFuture(null);
          }
          pool.discard(session);
          if (wish.wasQueued && Clock.nowMs() >= wish.untilMs && hasCode(error, "unavailable")) {
            return completedFuture(null);
          }
          // A waiter that lost its session queues again.
          return hasCode(error, "leaseLost")
              ? Loop.start(() -> attempt(wish, options, call)) : failedFuture(error);
        }));
  }

  private static void abandon(Grant grant) {
    if (grant != null) {
      grant.abandon();
    }
  }
}

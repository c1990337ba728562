package holdfast;

import static holdfast.HoldfastException.hasCode;
import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;

/**
 * Acquires locks from one cell. It is thread-safe. Each grant has its own session, so two threads
 * exclude each other just as two machines do. Only a {@link DistributedLock} is reentrant.
 *
 * <p>An interrupt cancels a wait immediately. A call fails with the code unavailable if it can't
 * open a session for 30 s.
 */
public final class Client implements AutoCloseable {
  static final long FOR_EVER_MS = Long.MAX_VALUE / 4;
  // If the cell is unresponsive, a call with a timeout waits for TIMEOUT_GRACE_MS beyond that
  // timeout, and for at least SHORTEST_PATIENCE_MS in total.
  private static final long TIMEOUT_GRACE_MS = 500;
  private static final long SHORTEST_PATIENCE_MS = 2000;

  private final Cell cell;
  private final Pool pool;
  private final Keys keys;
  private final Scope scope = new Scope();
  private final Leaders leaders = new Leaders(scope);
  private final LocalLocks locksByName = new LocalLocks();

  private Client(Config config) {
    cell = new Cell(config, Log.toSystemLogger());
    pool = new Pool(cell);
    keys = new Keys(cell, scope, new ClientWriter(cell, pool, scope));
  }

  /** Returns a client that is configured by the HOLDFAST_* environment variables. */
  public static Client connect() {
    return connect(Config.fromEnvironment());
  }

  /** Returns a client for these endpoints, with the TLS files that the environment names. */
  public static Client connect(List<String> endpoints) {
    return connect(Config.fromEnvironment().withEndpoints(endpoints));
  }

  /**
   * Validates the configuration and returns a client. It sends no request.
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

  /** Waits for the lock, and acquires it with these options. */
  public Grant lock(String name, LockOptions options)
      throws HoldfastException, InterruptedException {
    return await(name, options, FOR_EVER_MS).orElseThrow();
  }

  /** Acquires the lock if it is free. Returns an empty Optional if it is held. */
  public Optional<Grant> tryLock(String name) throws HoldfastException, InterruptedException {
    return tryLock(name, Duration.ZERO);
  }

  /** Waits for the lock. Returns an empty Optional if it is still held after the timeout. */
  public Optional<Grant> tryLock(String name, Duration timeout)
      throws HoldfastException, InterruptedException {
    return tryLock(name, timeout, LockOptions.defaults());
  }

  /** Waits for the lock. Returns an empty Optional if it is still held after the timeout. */
  public Optional<Grant> tryLock(String name, Duration timeout, LockOptions options)
      throws HoldfastException, InterruptedException {
    return await(name, options, millisOf(timeout));
  }

  /**
   * Acquires without blocking. The caller must release the grant, so prefer {@link #withLockAsync}.
   *
   * <p>To give up, call {@code cancel} or {@code orTimeout} on <em>this</em> future, as in {@code
   * lockAsync(...).orTimeout(...).thenCompose(work)}. A timeout on a derived future, as in {@code
   * lockAsync(...).thenCompose(work).orTimeout(...)}, doesn't cancel the wait: the grant arrives
   * later, no stage runs, and the lock stays held until the client is closed. {@code get(timeout)}
   * cancels nothing either.
   */
  public CompletableFuture<Grant> lockAsync(String name, LockOptions options) {
    return start(name, options, FOR_EVER_MS, Loop.callbacks());
  }

  /**
   * Acquires the lock without blocking, calls {@code work}, and releases the lock when the stage
   * that {@code work} returns is complete. The work is called on a new thread that is never reused,
   * so it may block. That is a daemon thread, which doesn't keep the JVM running. It has the
   * caller's context class loader and {@link InheritableThreadLocal} values. If it can't be
   * started, the lock is released and the future fails with {@link OutOfMemoryError}.
   *
   * <p>The returned future completes after the release, with the outcome of the work. Work that
   * throws or returns null has failed. If the lock was lost, the future fails with {@link
   * LockLostException}, which is added as a suppressed exception if the work has failed too. A loss
   * doesn't stop the work: watch {@link Grant#lost}. {@link #close} counts as a loss, or fails the
   * future with the code closed if the lock has not been granted yet.
   *
   * <p>If you cancel or complete the returned future before the grant, for example with {@code
   * orTimeout}, the wait is cancelled and the work never starts. Work that has started is not
   * cancelled, and keeps the lock until its stage is complete. A timeout on a derived future
   * cancels nothing: the work still runs, and the lock is then released. Don't put a timeout on the
   * stage that the work returns, because the lock would be released while the work continues.
   */
  public <T> CompletableFuture<T> withLockAsync(String name, LockOptions options,
      Function<? super Grant, ? extends CompletionStage<T>> work) {
    return withLockAsync(name, options, work, LockedWork.newThread());
  }

  /**
   * Like {@link #withLockAsync(String, LockOptions, Function)}, but submits the work to the
   * executor once the lock is granted. If the executor throws, the lock is released and the future
   * fails with that exception.
   *
   * <p>The lock is held while the work is queued. If the lock is lost or the future is completed
   * meanwhile, the lock is released and the work never starts. A task that the executor silently
   * discards, as {@code shutdownNow} does, counts as queued, so cancel its future.
   *
   * <p>A direct or caller-runs executor runs the work on one of the library's pooled threads, where
   * blocking delays no renewal.
   */
  public <T> CompletableFuture<T> withLockAsync(String name, LockOptions options,
      Function<? super Grant, ? extends CompletionStage<T>> work, Executor executor) {
    return new LockedWork<T>(work, executor)
        .runAfter(start(name, options, FOR_EVER_MS, Runnable::run));
  }

  /**
   * Like {@link #getLock(String, LockOptions)}, with the default options.
   */
  public DistributedLock getLock(String name) {
    return getLock(name, LockOptions.defaults());
  }

  /**
   * Returns this client's exclusive, reentrant lock for the name. A thread may lock it through one
   * result and re-enter or unlock it through another. The options of the outermost hold apply.
   *
   * @throws IllegalArgumentException if the options are for a shared lock, a semaphore or several
   *     names
   */
  public DistributedLock getLock(String name, LockOptions options) {
    // A re-entrant call ignores its options, so its caller could believe that it holds names or
    // permits that were never acquired.
    if (!options.isOneExclusiveLock()) {
      throw new IllegalArgumentException("getLock locks one name exclusively;"
          + " use reentrantLock for shared, withNames, withCapacity or withPermits");
    }
    return new DistributedLock(this, cell.log, name, options, locksByName);
  }

  /** Returns a new reentrant, exclusive lock with the default options. */
  public DistributedLock reentrantLock(String name) {
    return reentrantLock(name, LockOptions.defaults());
  }

  /**
   * Returns a new {@link java.util.concurrent.locks.Lock} that acquires the lock with these
   * options. It is reentrant per object, so keep the object and share it among your threads.
   */
  public DistributedLock reentrantLock(String name, LockOptions options) {
    return new DistributedLock(this, cell.log, name, options, new LocalLocks());
  }

  /**
   * Returns the lock's holders and number of waiters. It reads as {@link #leader} does.
   */
  public LockInfo describe(String name) throws HoldfastException, InterruptedException {
    return LockInfo.of(readLock(name));
  }

  /**
   * Like {@link #lead(String, String, LockOptions, LeaderWork)}, with the default options.
   */
  public void lead(String name, String value, LeaderWork work)
      throws HoldfastException, InterruptedException, ExecutionException {
    lead(name, value, LockOptions.defaults(), work);
  }

  /**
   * Campaigns, runs the work while this caller leads, and resigns once the work has returned. After
   * a loss or an outage it campaigns again, so the work can run more than once. It returns when the
   * work has returned without a loss.
   *
   * <p>To shut down, interrupt the calling thread. In each term the work runs on a new thread. A
   * loss or a shutdown makes {@link Grant#shouldStop} true, and interrupts that thread. {@link
   * #close} shuts this method down too, which then fails with the code closed.
   *
   * <p>It logs a warning if it ends for any reason other than a shutdown or a closed client, and if
   * the work hasn't returned one TTL after a loss.
   *
   * @throws InterruptedException after a shutdown
   * @throws ExecutionException if the work failed and the cell confirmed the resignation; without
   *     that confirmation, the failure is logged and counts as a loss. So does one that is caused
   *     by the code unavailable, except during a shutdown. An {@link Error} is always reported,
   *     including the one for a thread that can't be started.
   * @throws HoldfastException if the cell rejects the campaign, or the client is closed; with the
   *     code unavailable if the cell was restored, so that the program can restart
   */
  public void lead(String name, String value, LockOptions options, LeaderWork work)
      throws HoldfastException, InterruptedException, ExecutionException {
    new LeaderLoop(this, leaders, cell.log, name, work, "unavailable").run(value, options);
  }

  /** Waits until this caller leads the election, and publishes the value for its term. */
  public Grant campaign(String name, String value) throws HoldfastException, InterruptedException {
    return campaign(name, value, LockOptions.defaults());
  }

  /**
   * Waits until this caller leads the election, and publishes the value for its term. Closing the
   * grant resigns, and {@link Grant#lost} completes if leadership is lost. An interrupt withdraws
   * the candidate.
   *
   * @throws IllegalArgumentException if the options are for a shared lock, several names or a
   *     semaphore
   * @throws HoldfastException as {@link #lock} does, and with the code unavailable if for 30 s only
   *     a restored copy of the client's cell responds
   */
  public Grant campaign(String name, String value, LockOptions options)
      throws HoldfastException, InterruptedException {
    return lock(name, options.forElection(value));
  }

  /**
   * Returns the current leader of the election, or an empty Optional if there is none. It needs no
   * session, reads only from the client's own cell, and waits up to 30 s for a response.
   */
  public Optional<Leader> leader(String name) throws HoldfastException, InterruptedException {
    return Leader.of(readLock(name));
  }

  /** Returns an observer of the election. It sends nothing until you call its next(). */
  public LeaderObserver observe(String name) {
    return new LeaderObserver(cell, scope, Objects.requireNonNull(name, "name"));
  }

  /**
   * Returns the cell's keys. Work that runs under a lock should use {@link Grant#keys} instead,
   * whose writes the cell rejects after a loss.
   */
  public Keys keys() {
    return keys;
  }

  /**
   * Like {@link #register(String, String, LockOptions, LeaderWork)}, with the default options.
   */
  public void register(String key, String value, LeaderWork work)
      throws HoldfastException, InterruptedException, ExecutionException {
    register(key, value, LockOptions.defaults(), work);
  }

  /**
   * Announces this process under the key for as long as the work runs, and again after a loss. It
   * is {@link #lead(String, String, LockOptions, LeaderWork) lead} for the election of the same
   * name, with {@link Grant#publish(String, String)} before each run of the work. A second process
   * with the same key therefore waits for the first. Unlike {@code lead}, it retries a campaign
   * that exceeds a quota.
   *
   * <p>To change the value, put it through the grant. Later terms publish the last value that was
   * sent that way, unless the cell rejected it.
   *
   * @throws InterruptedException after a shutdown
   * @throws ExecutionException if the work failed, as in {@code lead}
   * @throws HoldfastException if the campaign or the key is rejected, or the client is closed
   */
  public void register(String key, String value, LockOptions options, LeaderWork work)
      throws HoldfastException, InterruptedException, ExecutionException {
    new Registration(key, value, work).run(this, leaders, cell.log, options);
  }

  /**
   * Closes the client. It first cancels all campaigns, shuts down {@link #lead} and {@link
   * #register}, and waits up to 10 s for them, during which other calls still work. If their work
   * is still running then, or has called this method itself, its lease is left to expire.
   *
   * <p>It then cancels all waits and observers, and releases all other locks. It waits up to 10 s
   * for the cell. Any sessions that are still open then expire.
   */
  @Override
  public void close() {
    leaders.shutDown();
    Loop.close(() -> {
      leaders.leaveUnfinishedWork();
      scope.end(HoldfastException.closed());
      return pool.close().thenCompose(done -> cell.log.flush());
    });
  }

  static long millisOf(Duration timeout) {
    return Math.max(0, Math.min(TimeUnit.MILLISECONDS.convert(timeout), FOR_EVER_MS));
  }

  private Answer readLock(String name) throws HoldfastException, InterruptedException {
    Request request = Reads.lock(name);
    return Reads.await(call -> cell.within(Cell.OPEN_WITHIN_MS, call)
        .run(limited -> cell.askOwn(request, limited)), scope);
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
      giveUp(result);
      throw interrupted;
    }
  }

  /** Cancels the wait, or releases a grant that has arrived meanwhile. */
  static void giveUp(CompletableFuture<Grant> result) {
    if (!result.cancel(false)) {
      result.thenAcceptAsync(Client::abandon, Loop.MAIN);
    }
  }

  /** Starts an acquire. The future completes on `completing`, with null if the lock is held. */
  CompletableFuture<Grant> start(
      String name, LockOptions options, long timeoutMs, Executor completing) {
    var wish = new Session.Wish(options.body(name, timeoutMs > 0), timeoutMs);
    var result = new CompletableFuture<Grant>();
    // A thread that runs one callback of a future may also run the future's other callbacks. The
    // loop must not run the application's callbacks, so it listens to isOver instead of result.
    var isOver = new CompletableFuture<Void>();
    result.whenComplete((grant, error) -> isOver.complete(null));
    CompletableFuture<Grant> outcome = Loop.start(() -> {
      Scope parent = options.isElection() ? leaders.campaigns : scope;
      Scope call = timeoutMs == 0 || timeoutMs == FOR_EVER_MS ? new Scope(parent)
          : cell.within(Math.max(timeoutMs + TIMEOUT_GRACE_MS, SHORTEST_PATIENCE_MS), parent);
      isOver.thenRunAsync(() -> call.end(HoldfastException.closed()), Loop.MAIN);
      if (options.isElection()) {
        cell.otherCells.watch(call, true);
      }
      return attempt(wish, options, call);
    });
    // If the library's threads can't be started, only the calling thread can report that.
    Executor executor = outcome.isDone() ? Runnable::run : completing;
    outcome.whenComplete((grant, error) -> executor.execute(() -> {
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
            pool.recycle(session);
            return null;
          }
          return new Grant(pool, session, holds, options.maxHoldMs(), scope);
        })
        .exceptionallyCompose(error -> {
          if (hasCode(error, "wouldBlock", "lockDelay")) {
            pool.keepIdle(session);
            return completedFuture(null);
          }
          if (call.reason() != null && scope.reason() == null) {
            pool.recycle(session);
          } else {
            pool.discard(session);
          }
          if (wish.wasQueued && Clock.nowMs() >= wish.untilMs && hasCode(error, "unavailable")) {
            return completedFuture(null);
          }
          // If the session was lost during the wait, queue again.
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

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.CompletableFuture.failedFuture;
import static java.util.concurrent.TimeUnit.DAYS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import holdfast.Client;
import holdfast.Config;
import holdfast.DistributedLock;
import holdfast.Grant;
import holdfast.HoldfastException;
import holdfast.KeyValue;
import holdfast.Keys;
import holdfast.KeysObserver;
import holdfast.Leader;
import holdfast.LeaderObserver;
import holdfast.LeaderWork;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.Txn;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.lang.ref.WeakReference;
import java.net.ConnectException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.logging.Logger;
import javax.net.ssl.SSLContext;

/** The cases of java_idioms_test.py. Each public method is one, and is a verb of driver.py. */
final class JavaIdioms {
  private static final long PATIENCE_S = 30;
  // No case passes because a lease expires.
  private static final LockOptions OPTIONS = LockOptions.defaults().withTtl(Duration.ofMinutes(10));
  private static final LockOptions SOON_LOST = OPTIONS.withMaxHold(Duration.ofMillis(300));
  private static final ThreadLocal<String> TENANT = new InheritableThreadLocal<>();
  private static final Client RIVAL = Client.connect();
  private static final Logger LOGGER = Logger.getLogger("holdfast");
  private static final List<String> WARNINGS = new CopyOnWriteArrayList<>();
  private static final List<Thread> LOGGING_THREADS = new CopyOnWriteArrayList<>();

  private final Client client = Client.connect();
  private final String name;
  private final DistributedLock lock;
  private int counter; // guarded by lock

  private interface Action {
    void run() throws Exception;
  }

  /** A call on a thread of its own. */
  private static final class Task<T> extends FutureTask<T> {
    final Thread thread = new Thread(this);

    Task(Callable<T> call) {
      super(call);
      thread.start();
    }
  }

  private JavaIdioms(String name) {
    this.name = name;
    lock = client.reentrantLock(name, OPTIONS);
  }

  // -- endpoints ----------------------------------------------------------------------------------

  public void sslContextRejectsPlaintextEndpoints() throws Exception {
    var config = Config.fromEnvironment().withSslContext(SSLContext.getDefault())
        .withEndpoints(List.of("http://" + System.getenv("DEAD_ENDPOINT")));
    var error = thrown(IllegalArgumentException.class, () -> Client.connect(config));
    expect(true, error.getMessage().contains("write https://"));
  }

  public void theWordCellIsNotAnEndpoint() {
    var endpoints = List.of(System.getenv("DEAD_ENDPOINT"), "Cell", "3ec47da2b179e6e1");
    var error = thrown(IllegalArgumentException.class, () -> Client.connect(endpoints));
    expect(true, error.getMessage().contains("cell:ID"));
  }

  // -- withLockAsync ------------------------------------------------------------------------------

  public void workRunsUnderTheLockWhichIsFreeWhenTheFutureCompletes() throws Exception {
    // Both callbacks block on the client, so they would hang on its own thread.
    var result = withLock(grant -> completedFuture(holders().equals(List.of(grant.token()))))
        .thenApply(wasHeld -> List.of(wasHeld, holders()));
    expect(List.of(true, List.of()), get(result));
  }

  public void workHasItsOwnThreadSoThatLateInterruptsReachNoOtherWork() throws Exception {
    var threads = new HashSet<Thread>();
    for (int i = 0; i < 20; i++) {
      Thread thread = get(withLock(grant -> completedFuture(Thread.currentThread())));
      expect(true, threads.add(thread) && thread.isDaemon());
    }
  }

  public void workNeverStartsIfTheFutureCompletesBeforeTheGrant() throws Exception {
    var starts = new AtomicInteger();
    Grant first = RIVAL.lock(name, OPTIONS);
    for (var giveUp : List.<Consumer<CompletableFuture<Integer>>>of(each -> each.cancel(true),
        each -> each.orTimeout(1, MILLISECONDS), each -> each.completeOnTimeout(0, 1, MILLISECONDS),
        each -> each.complete(0))) {
      var result = withLock(grant -> completedFuture(starts.incrementAndGet()));
      awaitWaiters(1);
      giveUp.accept(result);
      awaitWaiters(0);
    }
    first.close();
    expect(List.of(), holders());
    expect(0, starts.get());
  }

  public void cancellingAtAnyMomentLeavesNoGrant() throws Exception {
    for (int i = 0; i < 60; i++) {
      var result = withLock(grant -> completedFuture(0));
      LockSupport.parkNanos(i * 200_000L);
      result.cancel(true);
    }
    expectFree();
  }

  public void timeoutOfDerivedFutureStillReleasesTheLock() throws Exception {
    Grant first = RIVAL.lock(name, OPTIONS);
    var result = withLock(grant -> completedFuture("done"));
    awaitWaiters(1);
    failure(TimeoutException.class, result.thenApply(String::length).orTimeout(1, MILLISECONDS));
    first.close();
    expect("done", get(result));
    expect(List.of(), holders());
  }

  public void startedWorkKeepsTheLockUntilItsStageIsComplete() throws Exception {
    var started = new CompletableFuture<Grant>();
    var stage = new CompletableFuture<Void>();
    var result = withLock(grant -> {
      started.complete(grant);
      return stage.minimalCompletionStage();
    });
    final Grant grant = get(started);
    failure(TimeoutException.class, result.orTimeout(1, MILLISECONDS));
    expect(Optional.empty(), RIVAL.tryLock(name, Duration.ofMillis(300)));
    expect(true, grant.held());
    stage.complete(null);
    expectFree();
  }

  public void failedWorkReleasesTheLock() throws Exception {
    var error = new LinkageError();
    expect(error, failure(Error.class, withLock(grant -> failedFuture(error))));
    expect(error, failure(Error.class, withLock(grant -> {
      throw error;
    })));
    failure(NullPointerException.class, withLock(grant -> null));
    expect(List.of(), holders());
  }

  public void lossFailsTheFutureOrIsSuppressedByTheFailureOfTheWork() throws Exception {
    failure(LockLostException.class, client.withLockAsync(name, SOON_LOST, Grant::lost));
    var own = failure(ArithmeticException.class,
        failAfterLoss(loss -> new ArithmeticException()));
    expect(LockLostException.class, own.getSuppressed()[0].getClass());
    failure(LockLostException.class, failAfterLoss(loss -> loss));
  }

  private CompletableFuture<Void> failAfterLoss(Function<LockLostException, Throwable> error) {
    Client closing = Client.connect();
    return closing.withLockAsync(name, OPTIONS, grant -> {
      closing.close();
      return grant.lost().thenApply(error).thenCompose(CompletableFuture::failedFuture);
    });
  }

  public void closingTheClientFailsRunningAndWaitingWork() throws Exception {
    var started = new CompletableFuture<Void>();
    final var running = withLock(grant -> {
      started.complete(null);
      return grant.lost();
    });
    get(started);
    var waiting = withLock(grant -> completedFuture(0));
    awaitWaiters(1);
    client.close();
    expect("closed", failure(HoldfastException.class, waiting).code);
    expect("closed", failure(HoldfastException.class, withLock(Grant::lost)).code);
    failure(LockLostException.class, running);
  }

  public void workHasItsCallersClassLoaderAndThreadLocals() throws Exception {
    for (int i = 0; i < 3; i++) {
      var loader = new ClassLoader() {};
      Thread.currentThread().setContextClassLoader(loader);
      expect(loader,
          get(withLock(grant -> completedFuture(Thread.currentThread().getContextClassLoader()))));
      TENANT.set("tenant " + i);
      expect(TENANT.get(), get(withLock(grant -> completedFuture(TENANT.get()))));
      expect(null, get(
          client.withLockAsync(name, OPTIONS, g -> completedFuture(TENANT.get()), Runnable::run)));
    }
  }

  // -- withLockAsync with an executor -------------------------------------------------------------

  public void directExecutorMayBlockOnTheClientAndNeverRunsOnTheCaller() throws Exception {
    Thread caller = Thread.currentThread();
    expect(true, get(client.withLockAsync(name, OPTIONS,
        grant -> completedFuture(holders().size() == 1 && Thread.currentThread() != caller),
        Runnable::run)));
    thrown(NullPointerException.class, () -> countOn(null, OPTIONS));
    expect(List.of(), holders());
  }

  public void fullOrShutDownPoolFailsTheFutureAfterTheRelease() throws Exception {
    var pool = new ThreadPoolExecutor(1, 1, 0, SECONDS, new SynchronousQueue<>());
    pool.submit(() -> new CompletableFuture<>().get());
    failure(RejectedExecutionException.class,
        countOn(pool, OPTIONS.withMinHold(Duration.ofMinutes(5))));
    expect(List.of(), holders());
    pool.setRejectedExecutionHandler(new ThreadPoolExecutor.CallerRunsPolicy());
    expect(1, get(countOn(pool, OPTIONS)));
    pool.shutdownNow();
    failure(RejectedExecutionException.class, countOn(pool, OPTIONS));
    expect(List.of(), holders());
  }

  public void workNeverStartsIfItsExecutorQueuesItAndThenThrows() throws Exception {
    var queued = new CompletableFuture<Runnable>();
    failure(OutOfMemoryError.class, countOn(task -> {
      queued.complete(task);
      throw new OutOfMemoryError();
    }, OPTIONS));
    get(queued).run();
    expect(0, counter);
    expect(List.of(), holders());
  }

  public void cancellingQueuedWorkReleasesTheLockWithoutTheExecutor() throws Exception {
    var queued = new CompletableFuture<Runnable>();
    var result = countOn(queued::complete, OPTIONS);
    Runnable task = get(queued);
    result.cancel(false);
    expectFree();
    task.run();
    expect(0, counter);
  }

  public void lossFailsQueuedWorkWithoutTheExecutor() throws Exception {
    failure(LockLostException.class, countOn(discarded -> { }, SOON_LOST));
    var queued = new CompletableFuture<Runnable>();
    var result = countOn(queued::complete, OPTIONS);
    Runnable task = get(queued);
    client.close();
    task.run();
    failure(LockLostException.class, result);
    expect(0, counter);
  }

  private CompletableFuture<Integer> countOn(Executor executor, LockOptions options) {
    return client.withLockAsync(name, options, grant -> completedFuture(++counter), executor);
  }

  // -- reentrantLock ------------------------------------------------------------------------------

  public void lockIsReentrantPerObjectAndOwnedByOneThread() throws Exception {
    lock.lock();
    final long token = lock.grant().token();
    lock.lockInterruptibly();
    expect(true, lock.tryLock() && lock.tryLock(0, SECONDS));
    expect(false, client.reentrantLock(name).tryLock());
    expect(false, get(new Task<>(lock::tryLock)));
    failure(IllegalMonitorStateException.class, new Task<>(lock::grant));
    get(new Task<>(() -> thrown(IllegalMonitorStateException.class, lock::unlock)));
    for (int i = 0; i < 4; i++) {
      expect(List.of(token), holders());
      lock.unlock();
    }
    expect(List.of(), holders());
    thrown(IllegalMonitorStateException.class, lock::unlock);
    thrown(UnsupportedOperationException.class, lock::newCondition);
  }

  public void threadsThatShareTheObjectExcludeEachOtherInSharedModeToo() throws Exception {
    DistributedLock shared = client.reentrantLock(name, OPTIONS.shared());
    final Grant reader = RIVAL.lock(name, OPTIONS.shared());
    var tasks = new ArrayList<Task<Void>>();
    for (int i = 0; i < 12; i++) {
      tasks.add(new Task<>(() -> {
        shared.lock();
        int before = counter;
        expect(List.of(reader.token(), shared.grant().token()), holders());
        counter = before + 1;
        shared.unlock();
        return null;
      }));
    }
    for (var task : tasks) {
      get(task);
    }
    expect(12, counter);
    reader.close();
  }

  public void interruptedLockKeepsItsPlaceAndTheInterruptStatus() throws Exception {
    final Grant first = RIVAL.lock(name, OPTIONS);
    var waiter = new Task<>(() -> {
      lock.lock();
      long token = lock.grant().token();
      lock.unlock();
      return Thread.interrupted() ? token : Long.MAX_VALUE;
    });
    awaitWaiters(1);
    final var later = RIVAL.lockAsync(name, OPTIONS);
    awaitWaiters(2);
    waiter.thread.interrupt();
    expect(false, client.reentrantLock(name).tryLock(200, MILLISECONDS));
    first.close();
    try (Grant last = get(later)) {
      expect(true, get(waiter) < last.token());
    }
  }

  public void interruptStatusOnEntryAffectsOnlyTheInterruptibleMethods() throws Exception {
    for (int holds = 0; holds < 2; holds++) {
      for (var call : List.<Action>of(lock::lockInterruptibly, () -> lock.tryLock(0, SECONDS))) {
        Thread.currentThread().interrupt();
        thrown(InterruptedException.class, call);
        expect(false, Thread.interrupted());
      }
      Thread.currentThread().interrupt();
      expect(true, lock.tryLock() && Thread.interrupted());
    }
    Thread.currentThread().interrupt();
    lock.unlock();
    lock.unlock();
    expect(true, Thread.interrupted());
    expect(List.of(), holders());
  }

  public void interruptWithdrawsTheWaiter() throws Exception {
    Grant first = RIVAL.lock(name, OPTIONS);
    for (var call : List.<Action>of(
        lock::lockInterruptibly, () -> lock.tryLock(Long.MAX_VALUE, DAYS))) {
      var waiter = new Task<>(
          () -> thrown(InterruptedException.class, call) != null && !Thread.interrupted());
      awaitWaiters(1);
      waiter.thread.interrupt();
      expect(true, get(waiter));
      awaitWaiters(0);
    }
    first.close();
    expect(true, lock.tryLock());
  }

  public void interruptAtAnyMomentLeavesNoGrant() throws Exception {
    for (int i = 0; i < 60; i++) {
      var task = new Task<>(() -> {
        try {
          lock.lockInterruptibly();
          lock.unlock();
        } catch (InterruptedException interrupted) {
          thrown(IllegalMonitorStateException.class, lock::grant);
        }
        return null;
      });
      LockSupport.parkNanos(i * 200_000L);
      task.thread.interrupt();
      get(task);
    }
    expectFree();
  }

  public void everyTimeoutGetsFreeLocksAndOnlyThose() throws Exception {
    for (long ns : new long[] {Long.MIN_VALUE, -1, 0, 1, 999_999, 300_000_000}) {
      expect(true, lock.tryLock(ns, NANOSECONDS));
      lock.unlock();
      final Grant taken = RIVAL.lock(name, OPTIONS);
      long beganNs = System.nanoTime();
      expect(false, lock.tryLock(ns, NANOSECONDS));
      expect(true, System.nanoTime() - beganNs >= ns);
      awaitWaiters(0);
      taken.close();
    }
    expect(true, lock.tryLock(Long.MAX_VALUE, DAYS));
  }

  public void oneTimeoutCoversOtherThreadsAndTheCell() throws Exception {
    final Grant taken = RIVAL.lock(name, OPTIONS);
    var first = new Task<>(() -> lock.tryLock(3, SECONDS));
    awaitWaiters(1);
    long beganNs = System.nanoTime();
    expect(false, lock.tryLock(3, SECONDS));
    expect(false, get(first));
    long tookMs = NANOSECONDS.toMillis(System.nanoTime() - beganNs);
    expect("in time", tookMs >= 3000 && tookMs < 5500 ? "in time" : tookMs);
    taken.close();
  }

  public void unreachableCellIsTimeoutAndRejectionIsError() throws Exception {
    try (var lonely = Client.connect(List.of(System.getenv("DEAD_ENDPOINT")))) {
      expect(false, lonely.reentrantLock(name).tryLock(1, MILLISECONDS));
    }
    DistributedLock invalid = client.reentrantLock("");
    expect("invalidArgument", codeOf(invalid::lock));
    expect("invalidArgument", codeOf(() -> invalid.tryLock(1, NANOSECONDS)));
    thrown(IllegalMonitorStateException.class, invalid::unlock);
    client.close();
    expect("closed", codeOf(lock::lock));
  }

  public void unreachableCellKeepsTheLastAttemptsErrorAsItsCause() throws Exception {
    String dead = System.getenv("DEAD_ENDPOINT");
    try (var lonely = Client.connect(Config.fromEnvironment().withEndpoints(List.of(dead)))) {
      var error = thrown(HoldfastException.class,
          () -> lonely.tryLock(name, Duration.ofSeconds(5), OPTIONS));
      expect(true, error.getCause().getCause() instanceof ConnectException);
      expect(true, error.getMessage().startsWith("the cell is unavailable: " + dead + ": "));
    }
  }

  public void lossFailsReentryAndTheOutermostUnlockAndLeavesTheObjectUsable() throws Exception {
    DistributedLock brief =
        client.reentrantLock(name, OPTIONS.withMaxHold(Duration.ofMillis(1500)));
    brief.lock();
    brief.lock();
    get(brief.grant().lost());
    for (var call : List.<Action>of(
        brief::lock, brief::lockInterruptibly, brief::tryLock, () -> brief.tryLock(1, SECONDS))) {
      expect("leaseLost", codeOf(call));
    }
    brief.unlock();
    final long token = brief.grant().token();
    expect("leaseLost", codeOf(brief::unlock));
    thrown(IllegalMonitorStateException.class, brief::unlock);
    expect(true, get(new Task<>(() -> {
      brief.lock();
      return brief.grant().token() > token;
    })));
  }

  public void waitingPoolThreadRunsNoOtherTask() throws Exception {
    var otherWorker = new Semaphore(0);
    var isBusy = new CompletableFuture<Void>();
    ForkJoinPool.commonPool().execute(() -> {
      isBusy.complete(null);
      otherWorker.acquireUninterruptibly();
    });
    get(isBusy);
    final Grant first = RIVAL.lock(name, OPTIONS);
    var forked = new CompletableFuture<CompletableFuture<Boolean>>();
    CompletableFuture.runAsync(() -> {
      forked.complete(CompletableFuture.supplyAsync(lock::tryLock));
      lock.lock();
      lock.unlock();
    });
    awaitWaiters(1);
    otherWorker.release();
    expect(false, get(get(forked)));
    first.close();
  }

  // -- getLock ------------------------------------------------------------------------------------

  public void lockByNameBelongsToTheClientTheNameAndTheThread() throws Exception {
    client.getLock(name, OPTIONS).lock();
    final Grant outer = client.getLock(name).grant();
    expect(true, client.getLock(name, SOON_LOST).tryLock());
    expect(outer, client.getLock(name).grant());
    for (DistributedLock other : List.of(lock, RIVAL.getLock(name))) {
      expect(false, other.isHeldByCurrentThread() || other.tryLock());
    }
    expect(false, client.getLock(name + "2").isHeldByCurrentThread());
    expect(false, get(new Task<>(client.getLock(name)::isHeldByCurrentThread)));
    expect(false, get(new Task<>(client.getLock(name)::tryLock)));
    get(new Task<>(() -> thrown(IllegalMonitorStateException.class, client.getLock(name)::unlock)));
    for (int i = 0; i < 2; i++) {
      expect(List.of(outer.token()), holders());
      expect(true, client.getLock(name).isHeldByCurrentThread());
      client.getLock(name).unlock();
    }
    expect(List.of(), holders());
    expect(false, client.getLock(name).isHeldByCurrentThread());
  }

  public void waitingThreadOwnsTheNameAfterItsPredecessor() throws Exception {
    client.getLock(name, OPTIONS).lock();
    var waiter = new Task<>(() -> {
      client.getLock(name, OPTIONS).lock();
      client.getLock(name).unlock();
      return holders();
    });
    awaitBlocked(waiter);
    client.getLock(name).unlock();
    expect(List.of(), get(waiter));
  }

  public void lostLockIsHeldByTheThreadUntilItUnlocks() throws Exception {
    client.getLock(name, OPTIONS).lock();
    client.close();
    get(client.getLock(name).grant().lost());
    expect(true, client.getLock(name).isHeldByCurrentThread());
    thrown(UncheckedIOException.class, client.getLock(name)::unlock);
    expect(false, client.getLock(name).isHeldByCurrentThread());
  }

  public void lostLockOfTerminatedThreadIsReportedOnceAndKeepsItsOwner() throws Exception {
    DistributedLock byName = client.getLock(name, SOON_LOST);
    var owner = new Task<>(() -> {
      Thread.currentThread().setName("worker-17");
      byName.lock();
      return byName.grant();
    });
    get(get(owner).lost());
    owner.thread.join();
    expect(List.of(), ownerWarnings());
    expect(false, byName.tryLock());
    expect(false, byName.tryLock(1, MILLISECONDS));
    await(() -> !ownerWarnings().isEmpty(), "the warning");
    client.close(); // flushes the log
    expect(List.of("\"worker-17\", calls unlock(); that thread has terminated"), ownerWarnings());
  }

  public void tryLockOfLostLockDoesNotWaitForTheLogger() throws Exception {
    DistributedLock byName = client.getLock(name, SOON_LOST);
    byName.lock();
    get(byName.grant().lost());
    var contender = new Task<>(byName::tryLock);
    expect(false, get(contender));
    await(() -> !ownerWarnings().isEmpty(), "the warning");
    expect(false, LOGGING_THREADS.contains(contender.thread));
  }

  public void unnamedOwnerIsReportedByItsThreadId() throws Exception {
    DistributedLock byName = client.getLock(name, SOON_LOST);
    Thread.currentThread().setName("");
    byName.lock();
    get(byName.grant().lost());
    expect(false, get(new Task<>(byName::tryLock)));
    await(() -> !ownerWarnings().isEmpty(), "the warning");
    expect(List.of("#" + Thread.currentThread().getId() + ", calls unlock()"), ownerWarnings());
  }

  public void lossIsReportedIfAnotherThreadIsAlreadyWaiting() throws Exception {
    Thread.currentThread().setName("worker-18");
    lock.lock();
    var waiter = new Task<>(() -> thrown(UncheckedIOException.class, lock::lock));
    awaitBlocked(waiter);
    expect(List.of(), ownerWarnings());
    client.close();
    await(() -> !ownerWarnings().isEmpty(), "the warning");
    expect(false, get(new Task<>(lock::tryLock)));
    thrown(UncheckedIOException.class, lock::unlock);
    get(waiter);
    expect(List.of("\"worker-18\", calls unlock()"), ownerWarnings());
  }

  public void ownerIsNotReportedForItsOwnReentryOrForNormalRelease() throws Exception {
    DistributedLock byName = client.getLock(name, SOON_LOST);
    byName.lock();
    get(byName.grant().lost());
    thrown(UncheckedIOException.class, byName::lock);
    thrown(UncheckedIOException.class, byName::unlock);

    lock.lock();
    var contender = new Task<>(() -> {
      while (!lock.tryLock()) {
        Thread.yield();
      }
      lock.unlock();
      return null;
    });
    lock.unlock();
    get(contender);
    client.close(); // flushes the log
    expect(List.of(), ownerWarnings());
  }

  public void lockByNameIsOneExclusiveLock() {
    for (LockOptions options : List.of(OPTIONS.shared(), OPTIONS.withNames("other"),
        OPTIONS.withCapacity(2), OPTIONS.withPermits(2))) {
      thrown(IllegalArgumentException.class, () -> client.getLock(name, options));
    }
  }

  public void clientForgetsTheNameThatNobodyHoldsOrAwaits() throws Exception {
    final WeakReference<String> key = useCopyOfNameInEveryWay();
    client.close(); // an idle session may remember its last request
    await(() -> {
      System.gc();
      return key.get() == null;
    }, "the name to be collected");
  }

  private WeakReference<String> useCopyOfNameInEveryWay() throws Exception {
    var key = new String(name);
    DistributedLock byName = client.getLock(key, OPTIONS);
    Grant taken = RIVAL.lock(name, OPTIONS);
    expect(false, byName.tryLock());
    taken.close();
    Thread.currentThread().interrupt();
    thrown(InterruptedException.class, byName::lockInterruptibly);
    byName.lock();
    expect(false, get(new Task<>(byName::tryLock)));
    byName.unlock();
    return new WeakReference<>(key);
  }

  // -- observe ------------------------------------------------------------------------------------

  public void closingTheObserverUnblocksNext() throws Exception {
    LeaderObserver observer = client.observe(name);
    expect(Optional.empty(), observer.next());
    var waiter = new Task<>(observer::next);
    awaitBlocked(waiter);
    observer.close();
    expect("closed", failure(HoldfastException.class, waiter).code);
    expect("closed", thrown(HoldfastException.class, observer::next).code);
    observer.close();
  }

  public void interruptedObserverRemainsUsable() throws Exception {
    try (LeaderObserver observer = client.observe(name)) {
      Thread.currentThread().interrupt();
      thrown(InterruptedException.class, observer::next);
      expect(Optional.empty(), observer.next());
      var waiter = new Task<>(observer::next);
      awaitBlocked(waiter);
      waiter.thread.interrupt();
      failure(InterruptedException.class, waiter);
      Grant grant = client.campaign(name, "a", OPTIONS);
      Leader leader = get(new Task<>(observer::next)).orElseThrow();
      expect(grant.token(), leader.token());
      leader.valueBytes()[0] = 0;
      expect(client.leader(name), Optional.of(leader));
    }
  }

  // -- keys ---------------------------------------------------------------------------------------

  public void invalidKeysAndValuesWriteNothing() throws Exception {
    Keys keys = client.keys();
    String unpaired = String.valueOf(Character.MIN_SURROGATE);
    for (Action invalid : List.<Action>of(() -> keys.put(name, unpaired),
        () -> keys.put(name + unpaired, ""), () -> keys.get(unpaired), () -> keys.list(unpaired),
        () -> keys.observe(unpaired).next(), () -> keys.get("a".repeat(10_000)),
        () -> keys.commit(new Txn().ifRevision(name, -1).put(name, "")),
        () -> keys.commit(new Txn().put(name, "").delete(name)),
        () -> client.register(name, unpaired, Grant::held))) {
      expect("invalidArgument", thrown(HoldfastException.class, invalid).code);
    }
    for (Action withNull : List.<Action>of(() -> keys.put(name, (String) null),
        () -> keys.put(name, (byte[]) null), () -> keys.put(null, ""), () -> keys.get(null),
        () -> keys.list(null), () -> keys.observe(null), () -> keys.delete(null),
        () -> keys.commit(null), () -> client.register(name, null, Grant::held),
        () -> client.register(name, "", null))) {
      thrown(NullPointerException.class, withNull);
    }
    expect(List.of(), keys.list(name));
  }

  public void laterConditionsOnTheSameKeyKeepEarlierOnes() throws Exception {
    long revision = client.keys().put(name, "a");
    var txn = new Txn().ifRevision(name, 0).ifRevision(name, revision).put(name, "b");
    expect("conflict", thrown(HoldfastException.class, () -> client.keys().commit(txn)).code);
  }

  public void callersCannotModifyTheLibrarysCopies() throws Exception {
    byte[] bytes = {'a'};
    var txn = new Txn().put(name, bytes);
    bytes[0] = 'b';
    client.keys().commit(txn);
    try (KeysObserver observer = client.keys().observe(name)) {
      List<KeyValue> first = observer.next();
      first.get(0).valueBytes()[0] = 'c';
      thrown(UnsupportedOperationException.class, first::clear);
      client.keys().put(name + "2", "d");
      expect(List.of("a", "d"), observer.next().stream().map(KeyValue::value).toList());
      expect(1, first.size());
    }
  }

  public void keysAreInTheCellsOrderAndNotInThatOfStrings() throws Exception {
    List<String> names = List.of(name, name + Character.toString(0xff21),
        name + Character.toString(0x1f600), name + Character.toString(0x1f601));
    for (String each : names) {
      client.keys().put(each, "");
    }
    expect(names, client.keys().list(name).stream().map(KeyValue::key).toList());
  }

  public void anInterruptedThreadStartsNoWrite() throws Exception {
    try (Grant grant = client.lock(name, OPTIONS)) {
      Thread.currentThread().interrupt();
      thrown(InterruptedException.class, () -> grant.keys().put(name, "a"));
      grant.keys().commit(new Txn().ifRevision(name, 0));
    }
  }

  public void interruptsAtAnyMomentNeverShowPartOfTransactions() throws Exception {
    try (KeysObserver observer = client.keys().observe(name)) {
      for (int round = 0; round < 10; round++) {
        String value = round + "x".repeat(40_000); // a page of events ends within a transaction
        var txn = new Txn();
        List.of("abcdefghijk".split("")).forEach(letter -> txn.put(name + letter, value));
        long revision = 0;
        for (int i = 0; i < 3; i++) {
          revision = client.keys().commit(txn).get(name + "k");
        }
        var waiter = new Task<>(observer::next);
        LockSupport.parkNanos(MILLISECONDS.toNanos(5L * round));
        waiter.thread.interrupt();
        List<KeyValue> keys;
        try {
          keys = get(waiter);
        } catch (ExecutionException failed) {
          expect(InterruptedException.class, failed.getCause().getClass());
          keys = get(new Task<>(observer::next));
        }
        expect(revision, keys.get(10).revision());
      }
    }
  }

  public void grantsFromEverySourceWriteOnlyUntilTheirRelease() throws Exception {
    var grants = new CopyOnWriteArrayList<Grant>();
    LeaderWork publish = grant -> {
      expect(Optional.empty(), grant.keys().get(name));
      grant.publish(name, new byte[] {'a'});
      expect("a", RIVAL.keys().get(name).orElseThrow().value());
      grants.add(grant);
    };
    lock.lock();
    publish.run(lock.grant());
    lock.unlock();
    try (Grant grant = get(client.lockAsync(name, OPTIONS.shared().withNames(name + "2")))) {
      publish.run(grant);
    }
    try (Grant grant = client.tryLock(name, Duration.ZERO, OPTIONS.withCapacity(2)).orElseThrow()) {
      publish.run(grant);
    }
    client.lead(name, "", OPTIONS, publish);
    expect(4, grants.size());
    for (Grant grant : grants) {
      String message = thrown(LockLostException.class, () -> grant.publish(name, "")).getMessage();
      expect("lost lock \"" + name + "\": its grant has been released", message);
    }
  }

  public void closingTheObserverOrTheClientEndsCallsOfKeys() throws Exception {
    final Grant grant = client.lock(name, OPTIONS);
    KeysObserver first = client.keys().observe(name);
    KeysObserver second = grant.keys().observe(name);
    for (var observer : List.of(first, second)) {
      expect(List.of(), observer.next());
      var waiter = new Task<>(observer::next);
      awaitBlocked(waiter);
      (observer == first ? first : (AutoCloseable) client).close();
      expect("closed", failure(HoldfastException.class, waiter).code);
    }
    expect("closed", thrown(HoldfastException.class, () -> client.keys().put(name, "")).code);
    expect("closed", thrown(HoldfastException.class, () -> grant.keys().get(name)).code);
    thrown(LockLostException.class, () -> grant.keys().put(name, ""));
  }

  // -- helpers ------------------------------------------------------------------------------------

  private <T> CompletableFuture<T> withLock(Function<Grant, CompletionStage<T>> work) {
    return client.withLockAsync(name, OPTIONS, work);
  }

  /** What follows the word "thread" in each warning that names the owner of this case's lock. */
  private List<String> ownerWarnings() {
    return WARNINGS.stream().filter(line -> line.startsWith("holdfast: lock \"" + name + "\" was"))
        .map(line -> line.split("owner, thread ")[1]).toList();
  }

  private List<Long> holders() {
    try {
      return RIVAL.describe(name).holders().stream().map(holder -> holder.token()).toList();
    } catch (HoldfastException | InterruptedException error) {
      throw new AssertionError(error);
    }
  }

  private void expectFree() throws Exception {
    RIVAL.tryLock(name, Duration.ofSeconds(PATIENCE_S), OPTIONS).orElseThrow().close();
  }

  private void awaitWaiters(int count) throws Exception {
    await(() -> RIVAL.describe(name).waiters() == count, count + " waiters");
  }

  private static void awaitBlocked(Task<?> task) throws Exception {
    await(() -> task.thread.getState() == Thread.State.WAITING, "a blocked thread");
  }

  private static void await(Callable<Boolean> condition, String what) throws Exception {
    long beganNs = System.nanoTime();
    while (!condition.call()) {
      if (System.nanoTime() - beganNs > SECONDS.toNanos(PATIENCE_S)) {
        throw new AssertionError("timed out waiting for " + what);
      }
      Thread.sleep(10);
    }
  }

  private static <T> T get(Future<T> future) throws Exception {
    return future.get(PATIENCE_S, SECONDS);
  }

  private static void expect(Object expected, Object actual) {
    if (!Objects.equals(expected, actual)) {
      throw new AssertionError("expected " + expected + ", but got " + actual);
    }
  }

  private static <T extends Throwable> T thrown(Class<T> type, Action action) {
    try {
      action.run();
    } catch (Exception error) {
      if (type.isInstance(error)) {
        return type.cast(error);
      }
      throw new AssertionError("expected " + type + ", but got " + error, error);
    }
    throw new AssertionError("expected " + type);
  }

  private static <T extends Throwable> T failure(Class<T> type, Future<?> future) {
    return type.cast(thrown(ExecutionException.class, () -> get(future)).getCause());
  }

  private static String codeOf(Action action) {
    return ((HoldfastException) thrown(UncheckedIOException.class, action).getCause()).code;
  }

  private static String outcome(String method) {
    TENANT.set(method);
    var idioms = new JavaIdioms(method);
    try {
      JavaIdioms.class.getMethod(method).invoke(idioms);
      return "ok";
    } catch (ReflectiveOperationException error) {
      error.printStackTrace();
      return "failed " + error.getCause();
    } finally {
      idioms.client.close();
    }
  }

  /** Gives each case a thread. */
  public static void main(String[] args) {
    LOGGER.setFilter(
        line -> LOGGING_THREADS.add(Thread.currentThread()) && WARNINGS.add(line.getMessage()));
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
      String[] words = line.split(" ");
      new Thread(() -> System.out.println(words[0] + " " + outcome(words[1]))).start();
    });
  }
}

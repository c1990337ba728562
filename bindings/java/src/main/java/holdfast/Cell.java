package holdfast;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/** Sends requests to the endpoints, and tracks which cell they belong to. */
final class Cell {
  static final long OPEN_WITHIN_MS = 30_000;
  static final long CLOSE_WITHIN_MS = 10_000;
  // The limit on concurrent requests that open or close sessions. A larger burst would slow down
  // the responses, and each slow response causes retries.
  private static final int MAX_OPENINGS = 64;
  private static final int MAX_BRIEF_REQUESTS = 128; // so that a burst reuses connections
  // The limit on concurrent large writes of keys, including those of grants. Many uploads would all
  // be overdue on a low-bandwidth link, and their retries would congest it.
  private static final int MAX_LARGE_WRITES = 4;

  static {
    // Preload classes. Loading a class from a directory needs a file descriptor, and if none is
    // free, the JVM never retries the load.
    List.of(Answer.class, Attempt.class, Backoff.class, Batch.class, BatchSupport.class,
        ClientWriter.class, Commit.class, DistributedLock.class, EphemeralKeys.class, Grant.class,
        GrantWriter.class, HoldfastException.class, Json.class, KeyLimits.class, KeyReads.class,
        KeyValue.class, Keys.class, KeysObserver.class, Leader.class, LeaderLoop.class,
        LeaderObserver.class, LeaderTerm.class, LeaderWork.class, Lease.class, LockInfo.class,
        LockLostException.class, LockedWork.class, LostLockWatch.class, Messages.class,
        Mirror.class, NearbyStart.class, ObserverReads.class, OtherCells.class, Outage.class,
        Pace.class, Race.class, Reads.class, Registration.class, Renewal.class, Request.class,
        ResponseListener.class, RestoreCheck.class, Scheduler.class, Session.class, Survey.class,
        ThisProcess.class, Transport.class, Txn.class)
        .forEach(Class::getNestMembers);
  }

  final Credentials credentials;
  final Router router;
  final Renewer renewer;
  final Log log;
  final AsyncSemaphore largeWrites = new AsyncSemaphore(MAX_LARGE_WRITES);

  /** Completes Grant.lost(), with the context class loader of the client's creator. */
  final Executor losses = Threads.withCallersLoader(Loop.LOSSES);

  /** Ends when the client closes, which cancels all requests. */
  final Scope scope = new Scope();

  private final AsyncSemaphore openings = new AsyncSemaphore(MAX_OPENINGS);
  private final AsyncSemaphore briefRequests = new AsyncSemaphore(MAX_BRIEF_REQUESTS);
  private CompletableFuture<Void> survey;
  private String id;

  Cell(Config config, Log log) {
    this.log = log;
    credentials = new Credentials(config);
    List<String> texts = Endpoint.split(config.endpoints);
    String named = Endpoint.takeCell(texts);
    List<Endpoint> endpoints = Endpoint.parse(texts, credentials.current() != null, log);
    router = new Router(endpoints, credentials, named, () -> id);
    renewer = new Renewer(router, credentials, log);
  }

  void close() {
    scope.end(HoldfastException.closed());
    renewer.close();
    router.connections.close();
  }

  /** Returns a child scope that ends with the code unavailable after this time. */
  Scope within(long ms, Scope parent) {
    return new Scope(parent).endAfter(ms, router::unavailable);
  }

  CompletableFuture<Answer> ask(Request request, Scope caller) {
    return request.isLongWait() ? race(request, caller)
        : briefRequests.run(caller, Pace.attemptTimeoutMs(request.ttlMs),
            () -> race(request, caller));
  }

  /** Reads from the client's own cell. The first read binds the client to a cell. */
  CompletableFuture<Answer> askOwn(Request request, Scope caller) {
    request.checkCell = this::checkId;
    request.needsOrigin = true;
    return ask(request, caller).thenCompose(answer -> {
      // A missing key is a result too, so it must not come from another cell.
      boolean isResult = answer.error() == null
          || request.isAboutKeys && HoldfastException.hasCode(answer.error(), "notFound");
      return isResult && !answer.origin().isEmpty()
          ? confirm(answer.origin(), caller).thenApply(done -> answer)
          : CompletableFuture.completedFuture(answer);
    });
  }

  /** Sends a request that opens or closes a session, within the limit of MAX_OPENINGS. */
  CompletableFuture<Answer> askInTurn(Request request, Scope caller) {
    return openings.run(caller, () -> race(request, caller));
  }

  /** Returns a failure if the ID is not that of the client's own cell, or else null. */
  Answer.Foreign checkId(String other) {
    String flaw = router.checkFamily(other);
    if (flaw != null) {
      return new Answer.Foreign(flaw);
    }
    return id == null || id.equals(other) ? null : Survey.notOwnCell(id, other);
  }

  /** Binds the client permanently to this cell. Fails if the endpoints also lead to another. */
  CompletableFuture<Void> confirm(String found, Scope caller) {
    if (survey == null || survey.isCompletedExceptionally()) {
      // The survey continues if the caller gives up.
      survey = Survey.run(this, found).thenCompose(agreeing -> NearbyStart.run(this, agreeing))
          .thenRun(() -> id = found);
    }
    return caller.bound(survey).thenCompose(done -> checkId(found) == null
        ? CompletableFuture.completedFuture(null)
        : CompletableFuture.failedFuture(HoldfastException.unavailable(checkId(found))));
  }

  private CompletableFuture<Answer> race(Request request, Scope caller) {
    return new Scope(caller, scope).run(new Race(router, request, caller.limitMs())::run);
  }
}

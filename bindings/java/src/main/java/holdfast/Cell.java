package holdfast;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/** Sends requests to the endpoints, and tracks which cell they belong to. */
final class Cell {
  static final long OPEN_WITHIN_MS = 30_000;
  static final long CLOSE_WITHIN_MS = 10_000;
  // The limit on concurrent requests that open or close sessions. In a larger burst, an opening
  // could take longer than its TTL.
  private static final int MAX_OPENINGS = 64;
  // The limit on concurrent large writes of keys, including those of grants. On a low-bandwidth
  // link, more uploads would delay the reads that share their stream.
  private static final int MAX_LARGE_WRITES = 4;

  static {
    // Preload classes. Loading a class from a directory needs a file descriptor, and if none is
    // free, the JVM never retries the load.
    List.of(Address.class, Answer.class, Attempt.class, ByteQueue.class, ClientWriter.class,
        Commit.class, DistributedLock.class, EphemeralKeys.class, Frames.class,
        Grant.class, GrantWriter.class, HoldfastException.class, Json.class, KeyLimits.class,
        KeyReads.class, KeyValue.class, Keys.class, KeysObserver.class, Leader.class,
        LeaderLoop.class, LeaderObserver.class, LeaderTerm.class, LeaderWork.class, Lease.class,
        LockInfo.class, LockLostException.class, LockedWork.class, LostLockWatch.class,
        Messages.class, Mirror.class, NodeState.class, ObserverReads.class, OtherCells.class,
        Outage.class, Pace.class, Poller.class, Race.class, Reads.class, Refusal.class,
        Registration.class, Renewer.class, Request.class, Scheduler.class, Session.class,
        Stream.class, Survey.class, ThisProcess.class, Tls.class, Txn.class, Upgrade.class,
        WebSocket.class)
        .forEach(Class::getNestMembers);
  }

  final Credentials credentials;
  final List<Endpoint> endpoints;
  final String named; // the cell ID pinned with cell:ID, or empty
  final Streams main = new Streams(this);
  final Streams bulk = new Streams(this); // for large transfers, so that they delay no renewal
  final Renewer renewer = new Renewer(this);
  final OtherCells otherCells = new OtherCells();
  final RestoreCheck restore = new RestoreCheck();
  final Outage outage;
  final Log log;
  final AsyncSemaphore largeWrites = new AsyncSemaphore(MAX_LARGE_WRITES);

  /** Completes Grant.lost(), with the context class loader of the client's creator. */
  final Executor losses = Threads.withCallersLoader(Loop.LOSSES);

  /** Ends when the client closes, which cancels all requests. */
  final Scope scope = new Scope();

  /** The cell's ID, or null until a survey has confirmed it. */
  String id;

  private final AsyncSemaphore openings = new AsyncSemaphore(MAX_OPENINGS);
  private Survey survey;

  Cell(Config config, Log log) {
    this.log = log;
    credentials = new Credentials(config);
    List<String> texts = Endpoint.split(config.endpoints);
    named = Endpoint.takeCell(texts);
    endpoints = Endpoint.parse(texts, credentials.current() != null, log);
    if (endpoints.get(0).usesTls()) { // then all do
      credentials.useDefaultIfNone();
    }
    outage = new Outage(endpoints);
    scope.onEnd(this::reviewStreams); // closes the streams before their races would cancel
  }

  void close() {
    scope.end(HoldfastException.closed());
  }

  void reviewStreams() {
    main.reviewNow();
    bulk.reviewNow();
  }

  void noteAnswer() {
    otherCells.onOwnCell();
    outage.clear();
  }

  void noteFailure(Endpoint.Target target, Throwable error) {
    otherCells.onFailure(error);
    outage.noteFailure(target, error);
  }

  /** Returns a child scope that ends with the code unavailable after this time. */
  Scope within(long ms, Scope parent) {
    return new Scope(parent).endAfter(ms, outage::unavailable);
  }

  CompletableFuture<Answer> ask(Request request, Scope caller) {
    return new Scope(caller, scope).run(new Race(this, request)::run);
  }

  /** Reads from the client's own cell. The first read binds the client to a cell. */
  CompletableFuture<Answer> askOwn(Request request, Scope caller) {
    CompletableFuture<Answer> asked = ask(request, caller).thenCompose(answer ->
        deniesOldFiles(answer) ? ask(request, caller) : CompletableFuture.completedFuture(answer));
    return asked.thenCompose(answer -> {
      // A missing key is a result too, so it must not come from another cell.
      boolean isResult =
          answer.error() == null || HoldfastException.hasCode(answer.error(), "notFound");
      return isResult && !answer.origin().equals(NodeState.NO_CELL)
          ? confirm(answer.origin(), bulk, caller).thenApply(done -> answer)
          : CompletableFuture.completedFuture(answer);
    });
  }

  /** The old certificate's ban or expiry often follows a rotation, and fails the pending polls. */
  private boolean deniesOldFiles(Answer answer) {
    return HoldfastException.hasCode(answer.error(), "permissionDenied", "unauthenticated")
        && answer.files() != null && answer.files() != credentials.current();
  }

  /** Sends a request that opens or closes a session, within the limit of MAX_OPENINGS. */
  CompletableFuture<Answer> askInTurn(Request request, Scope caller) {
    return openings.run(caller, () -> ask(request, caller));
  }

  /** True if no cell is pinned, or for the pinned cell and its restored copies. */
  boolean isInFamily(String other) {
    return named.isEmpty() || Survey.areCopies(named, other);
  }

  /** Returns a failure if the ID belongs to a cell other than the client's own, or else null. */
  Answer.Foreign checkId(String other) {
    if (other.equals(id) || other.equals(NodeState.NO_CELL)) {
      return null;
    } else if (!isInFamily(other)) {
      return new Answer.Foreign(
          "a node belongs to cell " + other + ", but the endpoints name cell " + named, "", false);
    }
    return id == null ? null : restore.explain(id, other);
  }

  /**
   * Binds the client permanently to the cell that has responded in this set. Fails if the endpoints
   * also lead to another.
   */
  CompletableFuture<Void> confirm(String found, Streams set, Scope caller) {
    if (survey == null || survey.done.isCompletedExceptionally()) {
      survey = new Survey(this, found);
      set.start(survey); // it continues if the caller gives up
    }
    return caller.bound(survey.done).thenCompose(done -> checkId(found) == null
        ? CompletableFuture.completedFuture(null)
        : CompletableFuture.failedFuture(HoldfastException.unavailable(checkId(found))));
  }
}

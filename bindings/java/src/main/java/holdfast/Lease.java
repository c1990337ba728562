package holdfast;

import java.io.IOException;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import javax.net.ssl.SSLContext;

/** A lease, and the deadline until which its locks are certainly held. Renewer extends it. */
final class Lease {
  /** The cause of a loss when a grant reaches its maximum hold time. */
  static final Throwable HELD_TOO_LONG = new Sentinel("it reached its maximum hold time");

  /** The parameters of a lease. A session is reused only for a lock with the same terms. */
  record Terms(long ttlMs, long minHoldMs) {
    // Check the TTL here, because the patience derives from it. The cell checks the rest.
    Terms {
      if (ttlMs < 500 || ttlMs > 86_400_000) {
        throw new IllegalArgumentException(
            "the TTL is " + ttlMs + " ms, and must be from 500 ms to 24 hours");
      }
    }
  }

  /** Replaced atomically, so that no thread can extend a lease that another has seen time out. */
  private record Validity(long deadlineMs, long holdUntilMs, LockLostException timeout) {
    long endMs() {
      return Math.min(deadlineMs, holdUntilMs);
    }
  }

  final Cell cell;
  final Terms terms;
  final String id;
  final String number; // the lease's own ID, to which keys are attached
  final String path;
  final SSLContext files; // those of the stream that opened the lease; null without TLS

  /** The tokens that were returned to the application. Callers' threads only read this set. */
  final Set<String> tokens = ConcurrentHashMap.newKeySet();

  /** Ends with the lease. Ending it stops the renewals permanently, and sends no request. */
  final Scope scope = new Scope();

  /** The send time of the request that last extended the lease. */
  long sentMs;

  /** The renewer sends no renewal before this time. */
  long notBeforeMs;

  /** The grant's first lock, or null without a grant. */
  String lock;

  volatile Throwable failure; // the last renewal error since the lease was extended
  volatile boolean wasForced; // the lease ended because of a forced release

  private final boolean forOneHold;
  private final AtomicReference<Validity> validity =
      new AtomicReference<>(new Validity(Long.MIN_VALUE, Long.MAX_VALUE, null));

  private Lease(Cell cell, Terms terms, Answer opened, boolean forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.forOneHold = forOneHold;
    id = opened.text("session");
    number = opened.text("lease");
    path = "/v1/sessions/" + id;
    files = opened.files();
    extend(opened);
  }

  /**
   * Opens a lease. If adopt is set, the lease serves one grant at a time, and ends when one of its
   * locks is force-released. If the caller gives up but the lease opens anyway, adopt receives it,
   * before its cell has been confirmed.
   */
  static CompletableFuture<Lease> open(
      Cell cell, Terms terms, Scope caller, Consumer<Lease> adopt) {
    var body = Map.of(
        "ttlMs", terms.ttlMs(), "minHoldMs", terms.minHoldMs(), "owner", ThisProcess.OWNER);
    var request = new Request("POST", "/v1/sessions", body, terms.ttlMs());
    request.check = Lease::checkOpening;
    request.givesUp = true;
    request.unused = answer -> deleteUnused(cell, answer.text("session"), terms);
    if (adopt != null) {
      request.late = answer -> adopt.accept(start(cell, terms, answer, true));
    }
    return cell.within(Cell.OPEN_WITHIN_MS, caller).run(scope -> cell.askInTurn(request, scope))
        .thenCompose(opened -> {
          if (opened.error() != null) {
            return CompletableFuture.failedFuture(opened.error());
          }
          Lease lease = start(cell, terms, opened, adopt != null);
          return lease.confirmCell(caller).whenComplete((done, error) -> {
            if (error != null && adopt != null && caller.reason() != null) {
              adopt.accept(lease);
            } else if (error != null) {
              lease.closeUnused();
            }
          }).thenApply(done -> lease);
        });
  }

  private static Lease start(Cell cell, Terms terms, Answer opened, boolean forOneHold) {
    var lease = new Lease(cell, terms, opened, forOneHold);
    cell.renewer.schedule(lease, Pace.LONG_AGO);
    return lease;
  }

  CompletableFuture<Void> confirmCell(Scope caller) {
    return cell.confirm(Answer.cellOfSession(id), cell.main, caller)
        .thenRun(() -> cell.restore.noteOwnLease(number));
  }

  void closeUnused() {
    scope.end(HoldfastException.closed());
    deleteUnused(cell, id, terms);
  }

  /** Any thread may call this. Once it returns false, it always does. */
  boolean isAlive() {
    return isAliveAt(Clock.nowMs());
  }

  boolean isAliveAt(long nowMs) {
    while (true) {
      Validity seen = validity.get();
      if (seen.timeout != null || scope.reason() != null) {
        return false;
      }
      if (nowMs < seen.endMs()) {
        return true;
      }
      Throwable cause = failure;
      var timeout = new LockLostException(seen.holdUntilMs <= seen.deadlineMs ? HELD_TOO_LONG
          : cell.outage.explain("the lease was not renewed before the deadline",
              cause == null ? cell.outage.lastFailure : cause)); // if no renewal had a stream
      if (validity.compareAndSet(seen, new Validity(seen.deadlineMs, seen.holdUntilMs, timeout))) {
        Loop.MAIN.execute(() -> scope.end(timeout));
      }
    }
  }

  long renewEveryMs() {
    // G11: renew before the leader checkpoints a long lease (L5). A later renewal would have to
    // cancel the checkpoint, which takes a disk write.
    long ttlMs = terms.ttlMs();
    return ttlMs < 60_000 ? ttlMs / 3 : Math.min(ttlMs / 5, 48_000);
  }

  long renewAtMs() {
    return sentMs + renewEveryMs();
  }

  long endMs() {
    return validity.get().endMs();
  }

  boolean hasTimedOut() {
    return validity.get().timeout != null;
  }

  /** Returns why the lease ended, or null until isAlive() is false. */
  Throwable whyEnded() {
    return hasTimedOut() ? validity.get().timeout : scope.reason();
  }

  /** Ends the lease after the grant's maximum hold time, unless endHold() is called first. */
  void limitHold(long ms) {
    long untilMs = Clock.nowMs() + ms;
    holdUntil(untilMs);
    cell.renewer.scanBy(untilMs);
  }

  /** Clears the maximum hold time for the next grant. Returns false if the lock was lost. */
  boolean endHold() {
    if (!isAlive()) {
      return false;
    }
    holdUntil(Long.MAX_VALUE);
    return !hasTimedOut(); // another thread may have seen the limit pass meanwhile
  }

  private void holdUntil(long untilMs) {
    validity.updateAndGet(old -> new Validity(old.deadlineMs, untilMs, old.timeout));
  }

  /** Sends a request, which also renews the lease. "queued" doesn't count as an error. */
  CompletableFuture<Answer> post(String route, Map<String, ?> body, Scope caller) {
    var request = new Request("POST", path + route, body, terms.ttlMs());
    if (route.equals("/renew")) {
      request.check = answer -> answer.settlesRenewal() ? null : answer.error().getMessage();
    }
    Set<String> known = Set.copyOf(tokens);
    return new Scope(scope, caller).run(own -> cell.ask(request, own)).thenCompose(answer -> {
      HoldfastException error = answer.error();
      if (error != null && !HoldfastException.hasCode(error, "queued", "leaseNotFound")) {
        return CompletableFuture.failedFuture(error);
      }
      learn(known, answer);
      return isAlive()
          ? CompletableFuture.completedFuture(answer) : CompletableFuture.failedFuture(whyEnded());
    });
  }

  /**
   * Applies a response. `known` has the tokens that were held when the request was sent. Only those
   * can be found lost, because the response may omit later grants.
   */
  void learn(Set<String> known, Answer answer) {
    if (HoldfastException.hasCode(answer.error(), "leaseNotFound")) {
      scope.end(new LockLostException(answer.error()));
    }
    if (!isAlive()) {
      return; // a late response must not revive an ended lease
    }
    extend(answer);
    if (answer.number("holdCount") > answer.list("holds").size()) {
      // In a truncated list of holds, a missing token doesn't show that its lock was lost.
      return;
    }
    var missing = new HashSet<>(known);
    answer.objects("holds").forEach(hold -> missing.remove(hold.text("token")));
    for (String token : missing) {
      if (tokens.remove(token) && forOneHold) {
        wasForced = true;
        scope.end(new LockLostException(
            new IOException("token " + token + " was taken away by a forced release")));
      }
    }
  }

  private void extend(Answer answer) {
    if (answer.deadlineMs() > validity.get().deadlineMs) {
      validity.updateAndGet(old -> new Validity(answer.deadlineMs(), old.holdUntilMs, old.timeout));
      sentMs = answer.sentMs();
      failure = null;
    }
  }

  private static String checkOpening(Answer answer) {
    return answer.error() == null && Clock.nowMs() >= answer.deadlineMs()
        ? "opening the lease took longer than its TTL" : null;
  }

  /** Closes an unused session, best effort: it holds no lock, and expires anyway. */
  private static void deleteUnused(Cell cell, String session, Terms terms) {
    if (!session.isEmpty() && cell.checkId(Answer.cellOfSession(session)) == null) {
      String path = "/v1/sessions/" + session;
      var request = new Request("DELETE", path, Map.of(), terms.ttlMs());
      cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(scope -> cell.askInTurn(request, scope));
    }
  }
}

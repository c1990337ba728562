package holdfast;

import java.io.IOException;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;

/** A lease, and the time until which its holds are certain. The Renewer keeps it alive. */
final class Lease {
  /** The cause of a loss at the maximum hold. */
  static final Throwable HELD_TOO_LONG = new IOException("it reached its maximum hold time");

  /** What a lease is opened with. Only holds with the same terms can use it in turn. */
  record Terms(long ttlMs, long minHoldMs) {
    // The cell checks the rest. The TTL paces the tries, so it must be sane before the first.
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
  final String path;
  final long beatMs;

  /** The tokens of the holds that the program was given. Callers' threads only read it. */
  final Set<String> tokens = ConcurrentHashMap.newKeySet();

  /** Ends with the lease. That stops the renewals for good, and sends nothing. */
  final Scope scope = new Scope();

  /** When the request was sent that last extended the lease. */
  long sentMs;

  long renewAtMs;

  /** The renewer's tries since the lease was last extended. */
  int misses;

  /** The latest of those tries, or null. */
  Renewal renewal;

  volatile Throwable failure; // of the last of them that has failed

  private final boolean forOneHold;
  private final AtomicReference<Validity> validity =
      new AtomicReference<>(new Validity(Long.MIN_VALUE, Long.MAX_VALUE, null));

  private Lease(Cell cell, Terms terms, Answer opened, boolean forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.forOneHold = forOneHold;
    id = opened.text("session");
    path = "/v1/sessions/" + id;
    beatMs = Pace.beatMs(terms.ttlMs());
    extend(opened);
  }

  /**
   * Unless adopt is null, the lease is for one hold, and ends when one of its locks is taken away.
   * If the caller gives up, adopt gets the lease that was opened nevertheless, whose cell is not
   * confirmed yet.
   */
  static CompletableFuture<Lease> open(
      Cell cell, Terms terms, Scope caller, Consumer<Lease> adopt) {
    var body = Map.of(
        "ttlMs", terms.ttlMs(), "minHoldMs", terms.minHoldMs(), "owner", ThisProcess.OWNER);
    var request = new Request("POST", "/v1/sessions", body, terms.ttlMs());
    request.check = Lease::checkOpening;
    request.checkCell = cell::checkId;
    request.failsOnTls = true;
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
    cell.renewer.add(lease);
    return lease;
  }

  CompletableFuture<Void> confirmCell(Scope caller) {
    return cell.confirm(Answer.cellOfSession(id), caller);
  }

  void closeUnused() {
    scope.end(HoldfastException.closed());
    deleteUnused(cell, id, terms);
  }

  /** Any thread may ask. False is final. */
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
      var timeout = new LockLostException(seen.holdUntilMs <= seen.deadlineMs ? HELD_TOO_LONG
          : new HoldfastException("unavailable", "the lease was not renewed before the deadline",
              failure));
      if (validity.compareAndSet(seen, new Validity(seen.deadlineMs, seen.holdUntilMs, timeout))) {
        Loop.MAIN.execute(() -> scope.end(timeout));
      }
    }
  }

  long deadlineMs() {
    return validity.get().deadlineMs;
  }

  long endMs() {
    return validity.get().endMs();
  }

  boolean hasTimedOut() {
    return validity.get().timeout != null;
  }

  /** Null until isAlive() is false. */
  Throwable whyEnded() {
    return hasTimedOut() ? validity.get().timeout : scope.reason();
  }

  /** Ends the lease after so long, unless endHold() comes first. */
  void limitHold(long ms) {
    long untilMs = Clock.nowMs() + ms;
    holdUntil(untilMs);
    cell.renewer.wakeBy(untilMs);
  }

  /** Lifts the limit, which the next hold must not inherit. False if the hold was lost before. */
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

  /** Sends the first request of an acquire or a release. */
  CompletableFuture<Answer> beginChange(String route, Map<String, ?> body, Scope caller) {
    var request = new Request("POST", path + route, body, terms.ttlMs());
    request.beginsChange = true;
    return ask(request, caller);
  }

  CompletableFuture<Answer> post(String route, Map<String, ?> body, Scope caller) {
    var request = new Request("POST", path + route, body, terms.ttlMs());
    if (route.equals("/renew")) {
      request.check = answer -> answer.settlesRenewal() ? null : answer.error().getMessage();
    }
    return ask(request, caller);
  }

  /** Sends a request, which also renews the lease. "queued" is an answer, not an error. */
  private CompletableFuture<Answer> ask(Request request, Scope caller) {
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

  /** Takes the tokens that were known at the request: an answer can't know of a later grant. */
  void learn(Set<String> known, Answer answer) {
    if (HoldfastException.hasCode(answer.error(), "leaseNotFound")) {
      scope.end(new LockLostException(answer.error()));
    }
    if (!isAlive()) {
      return; // a late answer revives nothing
    }
    extend(answer);
    if (answer.number("holdCount") > answer.list("holds").size()) {
      return; // the list is cut
    }
    var missing = new HashSet<>(known);
    answer.objects("holds").forEach(hold -> missing.remove(hold.text("token")));
    for (String token : missing) {
      if (tokens.remove(token) && forOneHold) {
        scope.end(new LockLostException(
            new IOException("token " + token + " was taken away by a forced release")));
      }
    }
  }

  private void extend(Answer answer) {
    if (answer.deadlineMs() > deadlineMs()) {
      final long ttlMs = terms.ttlMs();
      validity.updateAndGet(old -> new Validity(answer.deadlineMs(), old.holdUntilMs, old.timeout));
      sentMs = answer.sentMs();
      misses = 0;
      renewal = null;
      failure = null;
      // G11: with a long TTL, a later renewal would need the cell's disks.
      renewAtMs = sentMs + (ttlMs < 60_000 ? ttlMs / 3 : Math.min(ttlMs / 5, 48_000));
    }
  }

  private static String checkOpening(Answer answer) {
    return answer.error() == null && Clock.nowMs() >= answer.deadlineMs()
        ? "opening the lease took longer than its TTL" : null;
  }

  /** Tries only briefly. The lease is empty, and would expire by itself. */
  private static void deleteUnused(Cell cell, String session, Terms terms) {
    if (!session.isEmpty() && cell.checkId(Answer.cellOfSession(session)) == null) {
      String path = "/v1/sessions/" + session;
      var request = new Request("DELETE", path, Map.of(), terms.ttlMs());
      cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(scope -> cell.askInTurn(request, scope));
    }
  }
}

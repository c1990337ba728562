package holdfast;

import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** The sessions of a client, from their opening to their deletion. */
final class Pool {
  // An idle session is kept for its TTL, and at most for so long.
  private static final long LONGEST_IDLE_MS = 30_000;
  // The same for one whose caller has given up. Without it, a deadline that leaves no time for an
  // opening would make every later call time out too.
  private static final long LONGEST_SPARE_MS = 5000;
  // Meanwhile the session's renewals may keep a grant that nobody saw.
  private static final long WITHDRAW_WITHIN_MS = 5000;

  private final Cell cell;
  private final Map<Session, Object> open = new HashMap<>(); // each with its first TLS context
  private final Map<Session, Future<?>> idle = new HashMap<>();
  private final ArrayDeque<Session> byAge = new ArrayDeque<>(); // so that those of a burst end
  private final Set<CompletableFuture<?>> deletions = new HashSet<>();
  private CompletableFuture<?> withdrawal; // the latest one, or null
  private boolean isClosed;

  Pool(Cell cell) {
    this.cell = cell;
  }

  /** Tries again after a withdrawal, whose session may be what has exhausted the lease quota. */
  CompletableFuture<Session> take(Lease.Terms terms, Scope scope) {
    CompletableFuture<?> awaited = withdrawal;
    return reuseOrOpen(terms, scope).exceptionallyCompose(error ->
        awaited != null && HoldfastException.hasCode(error, "resourceExhausted")
            ? scope.bound(awaited).thenCompose(done -> reuseOrOpen(terms, scope))
            : CompletableFuture.failedFuture(error));
  }

  private CompletableFuture<Session> reuseOrOpen(Lease.Terms terms, Scope scope) {
    if (scope.reason() != null) {
      return CompletableFuture.failedFuture(scope.reason());
    }
    Object files = cell.credentials.current();
    for (var newestFirst = byAge.descendingIterator(); newestFirst.hasNext(); ) {
      Session session = newestFirst.next();
      if (session.lease.terms.equals(terms)) {
        newestFirst.remove();
        idle.remove(session).cancel(false);
        if (open.get(session) == files) {
          return CompletableFuture.completedFuture(session);
        }
        discard(session); // a ban of the replaced certificate would end it
      }
    }
    return Lease.open(cell, terms, scope, lease -> adopt(lease, files)).thenApply(lease -> {
      var session = new Session(lease);
      open.put(session, files);
      return session;
    });
  }

  /** Keeps the lease of an abandoned opening once its cell is confirmed. */
  private void adopt(Lease lease, Object files) {
    if (isClosed) {
      lease.closeUnused();
      return;
    }
    var session = new Session(lease);
    open.put(session, files);
    lease.confirmCell(lease.scope).whenComplete((done, error) -> {
      if (error == null) {
        keepIdle(session, LONGEST_SPARE_MS);
      } else if (open.keySet().remove(session)) {
        lease.closeUnused();
      }
    });
  }

  /**
   * Keeps the session of an abandoned acquire once that is withdrawn. The cancel has a higher seq,
   * so the cell rejects any copy of the acquire that arrives later.
   */
  void recycle(Session session) {
    withdrawal = cell.within(WITHDRAW_WITHIN_MS, session.lease.scope).run(session::withdraw)
        .handle((done, error) -> {
          if (error == null) {
            keepIdle(session, LONGEST_SPARE_MS);
          } else {
            discard(session);
          }
          return null;
        });
  }

  /** Takes a session that surely holds nothing and waits for nothing. */
  void keepIdle(Session session) {
    keepIdle(session, LONGEST_IDLE_MS);
  }

  private void keepIdle(Session session, long longestMs) {
    if (open.containsKey(session)) {
      long idleMs = Math.min(session.lease.terms.ttlMs(), longestMs);
      idle.put(session, Loop.after(idleMs, () -> discard(session)));
      byAge.add(session);
    }
  }

  /** Ends a session. The future says when the cell knows. */
  CompletableFuture<?> discard(Session session) {
    if (!open.keySet().remove(session)) {
      return CompletableFuture.completedFuture(null);
    }
    if (idle.containsKey(session)) {
      byAge.remove(session);
      idle.remove(session).cancel(false);
    }
    Lease lease = session.lease;
    lease.scope.end(new LockLostException(HoldfastException.closed()));
    // A grant that nobody saw must not stay for the minimum hold. After the TTL all has expired.
    boolean mayStay = lease.terms.minHoldMs() > 0 && lease.tokens.isEmpty();
    CompletableFuture<?> deletion = cell.within(lease.terms.ttlMs(), cell.scope).run(scope ->
        mayStay ? session.withdraw(scope).thenCompose(done -> session.delete(scope))
            : session.delete(scope));
    deletions.add(deletion);
    deletion.whenComplete((done, error) -> deletions.remove(deletion));
    return deletion;
  }

  CompletableFuture<Void> close() {
    isClosed = true;
    List.copyOf(open.keySet()).forEach(this::discard);
    var all = CompletableFuture.allOf(deletions.toArray(new CompletableFuture<?>[0]));
    return cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(scope -> scope.bound(all))
        .exceptionally(expires -> null).thenRun(cell::close);
  }
}

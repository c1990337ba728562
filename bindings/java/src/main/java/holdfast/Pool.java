package holdfast;

import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** A client's session pool, which opens, reuses and closes its sessions. */
final class Pool {
  // An idle session stays in the pool for its TTL, but no longer than this.
  private static final long LONGEST_IDLE_MS = 30_000;
  // How long the session of a cancelled acquire stays in the pool. If it were closed at once, every
  // call whose deadline is too short to open a new session would time out.
  private static final long LONGEST_SPARE_MS = 5000;
  // Time limit for withdrawing a cancelled acquire, which may have been granted in the meantime.
  private static final long WITHDRAW_WITHIN_MS = 5000;

  private final Cell cell;
  private final Set<Session> open = new HashSet<>();
  private final Map<Session, Future<?>> idle = new HashMap<>();
  private final ArrayDeque<Session> byAge = new ArrayDeque<>(); // idle; the newest is reused first
  private final Set<CompletableFuture<?>> deletions = new HashSet<>();
  private CompletableFuture<?> withdrawal; // the latest withdrawal of an acquire, or null
  private boolean isClosed;

  Pool(Cell cell) {
    this.cell = cell;
  }

  /**
   * Returns an idle or new session. If the quota of sessions is exhausted, waits until the latest
   * cancelled acquire has been withdrawn, which frees a session, and retries once.
   */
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
        if (session.lease.files == files) {
          return CompletableFuture.completedFuture(session);
        }
        // The session may use an old certificate, and banning that would revoke the session.
        discard(session);
      }
    }
    return Lease.open(cell, terms, scope, this::adopt).thenApply(lease -> {
      var session = new Session(lease);
      open.add(session);
      return session;
    });
  }

  /** Pools a lease that opened after its caller gave up, if it is from the client's own cell. */
  private void adopt(Lease lease) {
    if (isClosed) {
      lease.closeUnused();
      return;
    }
    var session = new Session(lease);
    open.add(session);
    lease.confirmCell(lease.scope).whenComplete((done, error) -> {
      if (error == null) {
        keepIdle(session, LONGEST_SPARE_MS);
      } else if (open.remove(session)) {
        lease.closeUnused();
      }
    });
  }

  /**
   * Withdraws a cancelled acquire, and then returns its session to the pool. The cancel request has
   * a higher seq, so the cell rejects any copy of the acquire that arrives later.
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

  /** Returns a session to the pool. It must hold no lock and have no queued acquire. */
  void keepIdle(Session session) {
    keepIdle(session, LONGEST_IDLE_MS);
  }

  private void keepIdle(Session session, long longestMs) {
    if (open.contains(session)) {
      long idleMs = Math.min(session.lease.terms.ttlMs(), longestMs);
      idle.put(session, Loop.after(idleMs, () -> discard(session)));
      byAge.add(session);
    }
  }

  /** Closes a session. The future completes when the deletion has finished. */
  CompletableFuture<?> discard(Session session) {
    if (!open.remove(session)) {
      return CompletableFuture.completedFuture(null);
    }
    if (idle.containsKey(session)) {
      byAge.remove(session);
      idle.remove(session).cancel(false);
    }
    Lease lease = session.lease;
    lease.scope.end(new LockLostException(HoldfastException.closed()));
    // Withdraw first, or a grant that no caller received would stay for the minimum hold time.
    boolean mayStay = lease.terms.minHoldMs() > 0 && lease.tokens.isEmpty();
    CompletableFuture<?> deletion = cell.within(lease.terms.ttlMs(), cell.scope).run(scope ->
        mayStay ? session.withdraw(scope).thenCompose(done -> session.delete(scope))
            : session.delete(scope));
    deletions.add(deletion);
    deletion.whenComplete((done, error) -> deletions.remove(deletion));
    return deletion;
  }

  /** Stops renewing a grant's session, without closing it. False if it is already closed. */
  boolean leaveToExpire(Session session) {
    boolean wasOpen = open.remove(session);
    session.lease.scope.end(new LockLostException(HoldfastException.closed()));
    return wasOpen;
  }

  CompletableFuture<Void> close() {
    isClosed = true;
    List.copyOf(open).forEach(this::discard);
    var all = CompletableFuture.allOf(deletions.toArray(new CompletableFuture<?>[0]));
    return cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(scope -> scope.bound(all))
        .exceptionally(expires -> null).thenRun(cell::close);
  }
}

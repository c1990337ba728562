package holdfast;

import holdfast.Answer.Hold;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * An automatically renewed lease, and the layer below {@link Client}. It is thread-safe, but runs
 * one call at a time: a release waits for an earlier acquire.
 */
public final class Holdfast implements AutoCloseable {
  /** A rejection by the cell. Its code is leaseLost if the session has been lost. */
  public static final class Refused extends HoldfastException {
    private static final long serialVersionUID = 1;

    Refused(HoldfastException error) {
      super(error);
    }
  }

  private final Session session;
  private final Lease lease;
  private final AsyncSemaphore turn = new AsyncSemaphore(1);

  /** Opens a session, given the endpoints of some nodes or of a load balancer. */
  public Holdfast(List<String> nodes, Duration ttl) throws Refused, InterruptedException {
    var terms = new Lease.Terms(ttl.toMillis(), 0);
    var cell = new Cell(Config.fromEnvironment().withEndpoints(nodes), new Log(null));
    var opening = Loop.start(() -> Lease.open(cell, terms, cell.scope, null));
    try {
      lease = await(opening);
    } catch (Refused | InterruptedException error) {
      Loop.MAIN.execute(cell::close);
      opening.thenAcceptAsync(late -> late.scope.end(error), Loop.MAIN);
      throw error;
    }
    session = new Session(lease);
  }

  /** Returns the lock's token, or nothing after the timeout. An interrupt cancels the wait. */
  public Optional<String> acquire(String name, Duration timeout)
      throws Refused, InterruptedException {
    var wish = new Session.Wish(
        Map.of("locks", List.of(Map.of("name", name))), Client.millisOf(timeout));
    var call = new Scope();
    var result = new CompletableFuture<List<Hold>>();
    Loop.start(() -> turn.run(call, () -> acquireInTurn(wish, call, result)))
        .handle((done, error) -> error != null && result.completeExceptionally(error));
    try {
      return Loop.await(result).stream().map(Hold::token).findFirst();
    } catch (LockLostException loss) {
      String message =
          "can't acquire lock " + Messages.quoted(name) + " because the session was lost";
      throw new Refused(new HoldfastException(loss.code, message, loss.getCause()));
    } catch (HoldfastException error) {
      throw new Refused(error);
    } catch (InterruptedException interrupted) {
      if (!result.cancel(false)) {
        result.thenAccept(this::releaseInTurn);
      }
      Loop.MAIN.execute(() -> call.end(interrupted));
      throw interrupted;
    }
  }

  /**
   * Reports whether the lock with this token is certainly held. Call it before each step of the
   * work, and send the token with every write.
   */
  public boolean holds(String token) {
    return lease.isAlive() && lease.tokens.contains(token);
  }

  /** Releases a lock. After an interrupt, the release continues in the background. */
  public void release(String name, String token) throws Refused, InterruptedException {
    try {
      Loop.await(releaseInTurn(List.of(new Hold(name, token, List.of()))));
    } catch (LockLostException loss) {
      throw new Refused(new LockLostException(name, loss.getCause()));
    } catch (HoldfastException error) {
      throw new Refused(error);
    }
  }

  /** Closes the session. If no node responds within 10 s, the lease is left to expire. */
  @Override
  public void close() {
    Cell cell = lease.cell;
    Loop.close(() -> {
      lease.scope.end(new LockLostException(HoldfastException.closed()));
      return cell.within(Math.min(Cell.CLOSE_WITHIN_MS, lease.terms.ttlMs()), cell.scope)
          .run(session::delete).exceptionally(expires -> null).thenRun(cell::close);
    });
  }

  /** Blocks the session's other calls until the outcome is known, even if the caller gave up. */
  private CompletableFuture<Void> acquireInTurn(
      Session.Wish wish, Scope call, CompletableFuture<List<Hold>> result) {
    return session.acquire(wish, call).handle((holds, error) -> {
      if (error != null) {
        result.completeExceptionally(error);
      } else if (!result.complete(holds)) {
        holds.forEach(hold -> lease.tokens.remove(hold.token()));
      }
      return result.isCompletedExceptionally() || holds.isEmpty();
    }).thenCompose(isOpen -> !isOpen ? CompletableFuture.completedFuture(null)
        : session.withdraw(lease.scope).handle((done, error) -> {
          // If the withdrawal fails, stop renewing: the lease may hold a grant that no caller has.
          if (error != null) {
            lease.scope.end(new LockLostException(Loop.unwrap(error)));
          }
          return null;
        }));
  }

  private CompletableFuture<Void> releaseInTurn(List<Hold> holds) {
    return Loop.start(() -> turn.run(
        lease.scope, () -> session.release(holds, lease.scope).thenApply(done -> null)));
  }

  private static <T> T await(CompletableFuture<T> future) throws Refused, InterruptedException {
    try {
      return Loop.await(future);
    } catch (HoldfastException error) {
      throw new Refused(error);
    }
  }
}

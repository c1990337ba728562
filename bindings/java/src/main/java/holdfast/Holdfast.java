package holdfast;

import holdfast.Answer.Hold;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A lease that renews itself, and the layer below {@link Client}. Any thread may use it, but it
 * makes its changes in turn: a release waits for an acquire that began before.
 */
public final class Holdfast implements AutoCloseable {
  /** A refusal by the cell, or the code leaseLost when the session has ended. */
  public static final class Refused extends HoldfastException {
    private static final long serialVersionUID = 1;

    Refused(HoldfastException error) {
      super(error);
    }
  }

  private final Session session;
  private final Lease lease;
  private final Turns turn = new Turns(1);

  /** Takes the endpoints of some nodes, or of a load balancer. */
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

  /** The token, or nothing after the timeout. An interrupt withdraws the request. */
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
      String message = "can't acquire lock " + Json.write(name) + " because the session was lost";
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

  /** Ask before each step of the work, and give the token to what you write to. */
  public boolean holds(String token) {
    return lease.isAlive() && lease.tokens.contains(token);
  }

  /** Gives a lock back. After an interrupt that goes on in the background. */
  public void release(String name, String token) throws Refused, InterruptedException {
    try {
      Loop.await(releaseInTurn(List.of(new Hold(name, token, List.of()))));
    } catch (LockLostException loss) {
      throw new Refused(new LockLostException(name, loss.getCause()));
    } catch (HoldfastException error) {
      throw new Refused(error);
    }
  }

  /** Ends the session. If no node answers within 10 s, the lease expires by itself. */
  @Override
  public void close() {
    Cell cell = lease.cell;
    Loop.close(() -> {
      lease.scope.end(new LockLostException(HoldfastException.closed()));
      return cell.within(Math.min(Cell.CLOSE_WITHIN_MS, lease.terms.ttlMs()), cell.scope)
          .run(session::delete).exceptionally(expires -> null).thenRun(cell::close);
    });
  }

  /** Keeps the turn until the outcome is known, even if the caller has gone. */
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
          if (error != null) { // else the lease might go on renewing a hold that nobody knows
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

package holdfast;

import holdfast.Endpoint.Target;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;

/**
 * Prefers a random one of the nearest addresses, so that one hung node doesn't make all clients
 * reconnect at once.
 */
final class NearbyStart {
  // An address is near if it responds within this time after the fastest one, or within half of the
  // fastest one's response time.
  private static final long NEAR_WITHIN_MS = 10;
  // How long the first lock waits for the fastest address.
  private static final long START_WITHIN_MS = 1000;

  private NearbyStart() {}

  /**
   * The addresses have just responded to the survey. This asks them again, because only some of
   * those responses had to wait for a handshake.
   */
  static CompletableFuture<Void> run(Cell cell, List<Target> targets) {
    if (targets.size() < 2 || !targets.get(0).endpoint().usesTls()) {
      return CompletableFuture.completedFuture(null);
    }
    return findNear(cell, shuffled(targets)).thenAccept(near -> {
      if (!near.isEmpty()) {
        cell.router.startAt(near.get(0));
        cell.renewer.moveTo(near.get(0));
      }
    });
  }

  /**
   * Ignores nodes that know no leader. Lets the requests to distant addresses continue, so that
   * their connections stay open.
   */
  private static CompletableFuture<List<Target>> findNear(Cell cell, List<Target> targets) {
    long beganMs = Clock.nowMs();
    Set<Target> near = new HashSet<>();
    Scope waiting = new Scope(cell.scope).endAfter(START_WITHIN_MS, CancellationException::new);
    for (Target target : targets) {
      Survey.askForStatus(cell.router, target).answer.thenAccept(status -> {
        if (status.number("leader") == 0) {
          return;
        }
        near.add(target);
        if (near.size() == targets.size()) {
          waiting.end(new CancellationException());
        } else if (near.size() == 1) {
          long ms = Math.max(NEAR_WITHIN_MS, (Clock.nowMs() - beganMs) / 2);
          waiting.endAfter(ms, CancellationException::new);
        }
      });
    }
    var result = new CompletableFuture<List<Target>>();
    waiting.onEnd(() -> result.complete(targets.stream().filter(near::contains).toList()));
    return result;
  }

  private static List<Target> shuffled(List<Target> targets) {
    var rest = new ArrayList<>(targets);
    var result = new ArrayList<Target>();
    while (!rest.isEmpty()) {
      result.add(rest.remove((int) Pace.random.applyAsLong(0, rest.size())));
    }
    return result;
  }
}

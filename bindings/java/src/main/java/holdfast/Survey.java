package holdfast;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;

/**
 * Asks every address for its cell ID before the client's first lock. Two cells could grant the same
 * lock, so a client that finds two uses neither.
 */
final class Survey {
  // Upper bounds on how long an unresponsive address delays the client's first lock.
  static final long WITHIN_MS = 3000;
  // Applies once a node reports at least as many members as the client has addresses.
  private static final long WITH_MEMBERS_MS = 1000;
  // Applies once a majority of the addresses have reported the expected cell.
  private static final long AFTER_A_MAJORITY_MS = 250;
  private static final Request STATUS = new Request("GET", "/v1/status?stale=true", Map.of(), 0);

  private final String id;
  private final Router router;
  private final List<Endpoint.Target> targets;
  private final List<Endpoint.Target> agreeing = new ArrayList<>();

  private Survey(String id, Router router) {
    this.id = id;
    this.router = router;
    targets = router.targets();
  }

  /** Returns the addresses that report this cell. The future fails if one reports another. */
  static CompletableFuture<List<Endpoint.Target>> run(Cell cell, String id) {
    var lookups = CompletableFuture.allOf(cell.router.endpoints.stream()
        .map(each -> each.resolved).toArray(CompletableFuture<?>[]::new));
    return cell.within(WITHIN_MS, cell.scope).run(scope -> scope.bound(lookups))
        .exceptionally(slow -> null)
        .thenCompose(
            done -> cell.within(WITHIN_MS, cell.scope).run(new Survey(id, cell.router)::askAll));
  }

  /** Asks one address for its status. A timeout is reported as a failure, not as HUNG_UP. */
  static Attempt askForStatus(Router router, Endpoint.Target target) {
    Attempt attempt = router.connections.send(target, STATUS);
    attempt.scope.endAfter(WITHIN_MS, CancellationException::new);
    return attempt;
  }

  /** True if one cell was restored from the other, or both from a third. */
  static boolean areCopies(String one, String other) {
    return one.regionMatches(0, other, 0, 8);
  }

  /** Returns the failure of a client that is bound to the cell `own`, and has reached the other. */
  static Answer.Foreign notOwnCell(String own, String other) {
    return new Answer.Foreign(twoCells(own, other), areCopies(own, other) ? other : "", false);
  }

  private static String twoCells(String one, String other) {
    String advice = areCopies(one, other)
        ? "one is a copy, so list only the newer one's nodes, and make a new client to switch"
        : "stop the unwanted cell, or make a new client if the cell was replaced";
    return "the endpoints belong to two cells, " + one + " and " + other + ": " + advice;
  }

  private CompletableFuture<List<Endpoint.Target>> askAll(Scope scope) {
    if (targets.size() == 1) {
      return CompletableFuture.completedFuture(List.of());
    }
    return CompletableFuture.allOf(targets.stream()
        .map(target -> ask(target, scope).thenCompose(status -> judge(target, status, scope)))
        .toArray(CompletableFuture<?>[]::new)).thenApply(done -> agreeing);
  }

  private CompletableFuture<Answer> ask(Endpoint.Target target, Scope scope) {
    Attempt attempt = router.connections.send(target, STATUS);
    scope.onEnd(attempt::hangUp);
    return attempt.answer.handle((got, silent) -> got != null
        && router.checkFamily(got.text("cell")) == null ? got : Answer.EMPTY);
  }

  private CompletableFuture<Void> judge(Endpoint.Target target, Answer status, Scope scope) {
    String shown = status.text("cell");
    if (!shown.isEmpty() && !shown.equals(id)) {
      var error = HoldfastException.unavailable(new IOException(twoCells(id, shown)));
      scope.end(error);
      return CompletableFuture.failedFuture(error);
    }
    if (!shown.isEmpty()) {
      agreeing.add(target);
    }
    if (!shown.isEmpty() && 2 * agreeing.size() > targets.size()) {
      scope.endAfter(AFTER_A_MAJORITY_MS, CancellationException::new);
    } else if (status.list("nodes").size() >= targets.size()) {
      scope.endAfter(WITH_MEMBERS_MS, CancellationException::new);
    }
    return CompletableFuture.completedFuture(null);
  }
}

package holdfast;

import java.util.List;
import java.util.Map;

/**
 * One POST /v1/batch, which carries one attempt of each of its changes. Each attempt completes as
 * if it had been sent alone, so its own Race decides when it is overdue and how it is retried.
 */
final class Batch {
  /** The failure of an attempt whose batch was rejected. The node may still be healthy. */
  static final Throwable REFUSED = new Sentinel("the batch was refused");

  private final List<Attempt> changes;
  private final Runnable onRefusal;
  private final Attempt carrier;
  private int wanted; // how many changes still need the response

  /** The attempts must be unfinished, and have the same target. */
  Batch(List<Attempt> changes, Runnable onRefusal) {
    this.changes = changes;
    this.onRefusal = onRefusal;
    var body = Map.of("changes", changes.stream().map(each -> each.request.inBatch()).toList());
    carrier = new Attempt(changes.get(0).target, new Request("POST", "/v1/batch", body, 0));
    wanted = changes.size();
  }

  void send(Connections connections) {
    for (Attempt change : changes) {
      change.carrier = carrier;
      change.scope.onEnd(() -> {
        if (--wanted == 0) {
          carrier.hangUp();
        }
      });
    }
    connections.send(carrier);
    carrier.answer.whenComplete(this::finish);
  }

  private void finish(Answer answer, Throwable error) {
    if (error == null && answer.error() == null) {
      List<Answer> results = answer.objects("results");
      for (int i = 0; i < changes.size(); i++) {
        Attempt change = changes.get(i);
        try {
          change.succeed(results.get(i).readResult(change.request));
        } catch (Answer.Unusable unusable) {
          change.fail(unusable);
        }
      }
    } else if (error == null || error instanceof Answer.Unusable got && got.status != 0) {
      // Only the cell's own 503 is an outage. A proxy may reject an unknown route with any status.
      onRefusal.run();
      changes.forEach(change -> change.fail(REFUSED));
    } else {
      changes.forEach(change -> change.fail(error));
    }
  }
}

package holdfast;

import holdfast.Endpoint.Target;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * Sends the first attempts of concurrent changes together, because the JDK's cost per request
 * limits a busy client. A batch takes the changes that are already in the loop's queue, so none of
 * them waits for a timer or for another response.
 */
final class Batcher {
  private static final int MAX_ALONE = 4;
  private static final int MAX_CHANGES = 64;
  private static final int MAX_BYTES = 64 * 1024;
  private static final long PAUSE_MS = 10_000;

  private final Connections connections;
  private final Map<Target, Long> pausedUntilMs = new HashMap<>();
  private final List<Attempt> pending = new ArrayList<>(); // all for the same target
  private final Set<Attempt> inFlight = new LinkedHashSet<>(); // including the pending ones
  private int pendingBytes;

  Batcher(Connections connections) {
    this.connections = connections;
  }

  void send(Attempt attempt) {
    if (!isBusy() || isPaused(attempt.target)) {
      connections.send(attempt);
    } else {
      add(attempt);
    }
    inFlight.add(attempt);
    attempt.scope.onEnd(() -> inFlight.remove(attempt));
  }

  /** Overdue attempts don't count, or a few would make a lightly loaded client send batches. */
  private boolean isBusy() {
    return inFlight.stream().filter(each -> !each.hasMissed).limit(MAX_ALONE).count() == MAX_ALONE;
  }

  private boolean isPaused(Target target) {
    return Clock.nowMs() < pausedUntilMs.getOrDefault(target, Long.MIN_VALUE);
  }

  /** Adds a change to the pending batch. One that is too large to share a batch is sent alone. */
  private void add(Attempt attempt) {
    int bytes = attempt.request.text().getBytes(StandardCharsets.UTF_8).length;
    if (pending.isEmpty()) {
      Loop.MAIN.execute(this::flush);
    } else if (pending.size() == MAX_CHANGES || pendingBytes + bytes > MAX_BYTES
        || !pending.get(0).target.equals(attempt.target)) {
      flush();
    }
    pending.add(attempt);
    pendingBytes += bytes;
  }

  private void flush() {
    List<Attempt> changes = pending.stream().filter(Attempt::isUnderWay).toList();
    pending.clear();
    pendingBytes = 0;
    if (changes.size() == 1) {
      connections.send(changes.get(0));
    } else if (!changes.isEmpty()) {
      Target target = changes.get(0).target;
      new Batch(changes, () -> pausedUntilMs.put(target, Clock.nowMs() + PAUSE_MS))
          .send(connections);
    }
  }
}

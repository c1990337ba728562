package holdfast;

import java.io.IOException;
import java.util.HashSet;
import java.util.concurrent.CompletableFuture;

/**
 * Waits for every address to report its cell, before the client's first lock or read. Two cells
 * could grant the same lock, so a client that finds two uses neither.
 */
final class Survey {
  // Upper bounds on how long an unresponsive address delays the client's first lock.
  private static final long WITHIN_MS = 3000;
  // Applies once a node reports at least as many members as the client has addresses.
  private static final long WITH_MEMBERS_MS = 1000;
  // Applies once a majority of the addresses have reported the expected cell.
  private static final long AFTER_A_MAJORITY_MS = 250;

  /** Fails if an address reports another cell. */
  final CompletableFuture<Void> done = new CompletableFuture<>();

  private final Cell cell;
  private final String id;
  private long endsAtMs = Clock.nowMs() + WITHIN_MS;

  Survey(Cell cell, String id) {
    this.cell = cell;
    this.id = id;
  }

  /** True if one cell was restored from the other, or both from a third. */
  static boolean areCopies(String one, String other) {
    return one.regionMatches(0, other, 0, 8);
  }

  static String twoCells(String one, String other) {
    String advice = areCopies(one, other)
        ? "one is a copy, so list only the newer one's nodes, and make a new client to switch"
        : "stop the unwanted cell, or make a new client if the cell was replaced";
    return "the endpoints belong to two cells, " + one + " and " + other + ": " + advice;
  }

  /** Returns true if the survey has finished. */
  boolean review(Streams set, long nowMs) {
    int all = set.addresses.size();
    var known = new HashSet<>(set.addresses.stream().filter(a -> a.failure != null).toList());
    var agreeing = new HashSet<Address>();
    for (Stream stream : set.streams) {
      if (!stream.takesRequests() || stream.address.isDropped) {
        continue;
      }
      known.add(stream.address);
      String shown = stream.state.cell();
      if (shown.equals(NodeState.NO_CELL) || !cell.isInFamily(shown)) {
        continue;
      } else if (!shown.equals(id)) {
        finish(HoldfastException.unavailable(new IOException(twoCells(id, shown))));
        return true;
      }
      agreeing.add(stream.address);
      if (2 * agreeing.size() > all) {
        endsAtMs = Math.min(endsAtMs, nowMs + AFTER_A_MAJORITY_MS);
      } else if (stream.state.members() >= all) {
        endsAtMs = Math.min(endsAtMs, nowMs + WITH_MEMBERS_MS);
      }
    }
    boolean isOver = known.size() == all || set.isDue(nowMs, endsAtMs);
    if (isOver) {
      finish(null);
    }
    return isOver;
  }

  /** Without an error, this binds the client to the cell. */
  void finish(Throwable error) {
    if (error == null) {
      cell.id = id;
      Loop.MAIN.execute(() -> done.complete(null));
    } else {
      Loop.MAIN.execute(() -> done.completeExceptionally(error));
    }
  }
}

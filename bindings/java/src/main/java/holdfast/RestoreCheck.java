package holdfast;

import java.math.BigInteger;
import java.util.Map;

/**
 * Tells a restore of the client's cell from an older copy, such as the cell from which the client's
 * own was restored. Their IDs look alike, but only a restore has a higher revision.
 */
final class RestoreCheck {
  private BigInteger ownRevision; // a revision of the client's own cell, or null if none is known
  private String id; // of the latest copy that has shown a higher revision, or null

  /** Takes a lease ID of the client's own cell, which is the revision that opened the lease. */
  void noteOwnLease(String number) {
    if (number.matches("[0-9a-f]+")) {
      ownRevision = new BigInteger(number, 16);
    }
  }

  /** Returns the failure of a client that is bound to the cell `own`, and has reached the other. */
  Answer.Foreign explain(String own, String other) {
    if (other.equals(id)) {
      return new Answer.Foreign("the cell was restored: this client uses cell " + own
          + ", but a node belongs to cell " + id + ", so restart the program or make a new client",
          id, true);
    }
    String copy = Survey.areCopies(own, other) ? other : "";
    return new Answer.Foreign(Survey.twoCells(own, other), copy, false);
  }

  /** Asks the node for its revision, if it belongs to a copy not known to be a restore. */
  void check(long nowMs, Stream stream, Answer.Foreign error) {
    if (error.copy.isEmpty() || error.isRestored || ownRevision == null) {
      return;
    }
    BigInteger own = ownRevision;
    stream.send(nowMs, new Request("GET", "/v1/status?stale=true", Map.of(), 0).encode(), got -> {
      String revision = Answer.parse(got.body()).text("revision");
      if (got.origin().equals(error.copy) && revision.matches("[0-9]+")
          && new BigInteger(revision).compareTo(own) > 0) {
        id = error.copy;
      }
    });
  }
}

package holdfast;

import java.math.BigInteger;
import java.util.function.Supplier;

/**
 * Tells a restore of the client's cell from an older copy, such as the cell from which the client's
 * own was restored. Their IDs look alike, but only a restore has a higher revision.
 */
final class RestoreCheck {
  private final Router router;
  private final Supplier<String> ownId;
  private BigInteger ownRevision; // a revision of the client's own cell, or null if none is known
  private String id; // of the latest copy that has shown a higher revision, or null
  private long nextAtMs = Long.MIN_VALUE; // the earliest time for the next status request

  RestoreCheck(Router router, Supplier<String> ownId) {
    this.router = router;
    this.ownId = ownId;
  }

  /** Takes a lease ID of the client's own cell, which is the revision that opened the lease. */
  void noteOwnLease(String number) {
    if (number.matches("[0-9a-f]+")) {
      ownRevision = new BigInteger(number, 16);
    }
  }

  /** Returns the error itself, unless it comes from a known restore. */
  Throwable explain(Throwable error) {
    if (error instanceof Answer.Foreign foreign && foreign.copy.equals(id)) {
      return new Answer.Foreign("the cell was restored: this client uses cell " + ownId.get()
          + ", but a node belongs to cell " + id + ", so restart the program or make a new client",
          id, true);
    }
    return error;
  }

  /** Asks the address for its revision, if it belongs to a copy not known to be a restore. */
  void onFailure(Endpoint.Target target, Throwable error) {
    if (!(error instanceof Answer.Foreign foreign) || foreign.copy.isEmpty() || foreign.isRestored
        || ownRevision == null || Clock.nowMs() < nextAtMs) {
      return;
    }
    nextAtMs = Clock.nowMs() + Survey.WITHIN_MS;
    Survey.askForStatus(router, target).answer.thenAccept(status -> {
      String shown = status.text("cell");
      String revision = status.text("revision");
      // A lease that opened before the survey can make the client's own cell look like the copy.
      if (shown.equals(foreign.copy) && !shown.equals(ownId.get())
          && Survey.areCopies(shown, ownId.get()) && revision.matches("[0-9]+")
          && new BigInteger(revision).compareTo(ownRevision) > 0) {
        id = shown;
      }
    });
  }
}

package holdfast;

import holdfast.Endpoint.Target;
import java.io.IOException;
import javax.net.ssl.SSLException;

/** A failure of a dial that a retry won't change: TLS or the upgrade was refused. */
final class Refusal extends Answer.Unusable {
  private static final long serialVersionUID = 1;

  // With cell:ID, a refusal may come from another cell behind a load balancer.
  private static final int PINNED_REFUSALS = 4;
  // How long a node's rejection of the client waits for addresses that may accept it.
  private static final long REJECTION_GRACE_MS = 1000;

  /** The response if a node has rejected the client itself, as for a ban. Otherwise null. */
  final transient Answer rejection;

  private Refusal(String message, Answer rejection) {
    super(message, rejection != null);
    this.rejection = rejection;
  }

  /** Turns the error of a connection into a Refusal, an Answer.Foreign or an ordinary failure. */
  static Throwable classify(Cell cell, Target target, Throwable cause) {
    String message = target + ": " + HoldfastException.describe(cause);
    if (cause instanceof SSLException) {
      return new Refusal(message, null).initCause(cause);
    }
    if (!(cause instanceof Upgrade.Rejected response)) {
      return new IOException(message, cause);
    }
    int status = response.status;
    Answer answer = Answer.parse(response.body);
    String summary = answer.asFailure(status, response.body).getMessage();
    Answer.Foreign foreign = response.cell.isEmpty() ? null : cell.checkId(response.cell);
    if (foreign != null) {
      return new Answer.Foreign(
          foreign.getMessage() + ": " + summary, foreign.copy, foreign.isRestored);
    } else if (status >= 500 || status == 408 || status == 429) {
      return new Answer.Unusable(summary, false);
    } else if ((status == 403 || status == 421) && answer.isFinalError(status)) {
      return new Refusal(summary, answer);
    }
    return new Refusal("can't open a stream, which needs nodes of 0.10.0 or later, and a proxy that"
        + " forwards WebSockets: " + summary, null);
  }

  /**
   * Returns the refusal with which a request fails while no stream is open, or null if it should
   * keep waiting. A node's own rejection tells the user most, so it is preferred.
   */
  static Refusal find(Streams set, Request request, long beganMs, long nowMs) {
    Refusal found = null;
    boolean haveAllFailed = true;
    for (Address address : set.addresses) {
      haveAllFailed &= address.failure != null;
      if (address.failure instanceof Refusal refusal) {
        if (address.failedAtMs < beganMs
            || !set.cell.named.isEmpty() && address.failures < PINNED_REFUSALS) {
          return null;
        }
        found = found == null || found.rejection == null ? refusal : found;
      }
    }
    boolean isRejected = found != null && found.rejection != null && !request.isRenewal
        && (haveAllFailed || set.isDue(nowMs, beganMs + REJECTION_GRACE_MS));
    return isRejected || request.givesUp && haveAllFailed ? found : null;
  }
}

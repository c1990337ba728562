package holdfast;

import java.io.IOException;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.Future;

/**
 * Fails observers and campaigns once other cells, and only those, have been responding for 30 s. A
 * client never switches cells, so after a restore they would otherwise wait for ever.
 */
final class OtherCells {
  // A campaign that begins within this time after another one continues that one's count. Without
  // this, the count would never reach 30 s, because lead() starts a new campaign whenever one has
  // failed to open a session for that long.
  private static final long CAMPAIGN_RESUMES_WITHIN_MS = 5000;

  /** The cause of the exception with which a call fails here. */
  private static final class Replaced extends IOException {
    private static final long serialVersionUID = 1;

    Replaced(Throwable cause) {
      super("only another cell has responded for " + Cell.OPEN_WITHIN_MS / 1000 + " s: "
          + cause.getMessage(), cause);
    }
  }

  /** A campaign, or one read of an observer. */
  private static final class WaitingCall {
    final Scope scope;
    // A campaign counts only restores of the client's cell. If lead() failed because of an older
    // or unrelated cell, the restarted program would accept that cell.
    final boolean isCampaign;
    long failsAtMs = Long.MAX_VALUE;
    Future<?> timer;

    WaitingCall(Scope scope, boolean isCampaign) {
      this.scope = scope;
      this.isCampaign = isCampaign;
    }

    void count(Throwable response) {
      long nowMs = Clock.nowMs();
      failsAtMs = Math.min(failsAtMs, nowMs + Cell.OPEN_WITHIN_MS);
      // The timer starts only when a pause may delay the next response beyond the limit. One
      // stray response at the start of an outage therefore doesn't fail the call.
      if (timer == null && failsAtMs - nowMs <= Address.LONGEST_PAUSE_MS) {
        timer = Loop.after(Math.max(failsAtMs - nowMs, 0),
            () -> scope.end(HoldfastException.unavailable(new Replaced(response))));
      }
    }

    void reset() {
      if (timer != null) {
        timer.cancel(false);
      }
      timer = null;
      failsAtMs = Long.MAX_VALUE;
    }
  }

  private final Set<WaitingCall> calls = new HashSet<>();
  private boolean areResponding; // since the last response of the client's own cell
  private long campaignFailsAtMs = Long.MAX_VALUE; // of the latest one that ended while counting
  private long campaignEndedAtMs;

  static boolean isReplaced(Throwable error) {
    return error.getCause() instanceof Replaced;
  }

  /** Ends the scope if other cells replace the client's own. */
  void watch(Scope scope, boolean isCampaign) {
    var call = new WaitingCall(scope, isCampaign);
    if (isCampaign && Clock.nowMs() < campaignEndedAtMs + CAMPAIGN_RESUMES_WITHIN_MS) {
      call.failsAtMs = campaignFailsAtMs;
    }
    calls.add(call);
    scope.onEnd(() -> {
      calls.remove(call);
      if (isCampaign && call.failsAtMs != Long.MAX_VALUE) {
        // A program that campaigns in a loop would spin if the count continued after it ran out.
        campaignFailsAtMs = isReplaced(scope.reason()) ? Long.MAX_VALUE : call.failsAtMs;
        campaignEndedAtMs = Clock.nowMs();
      }
      call.reset();
    });
  }

  void onFailure(Throwable error) {
    if (error instanceof Answer.Foreign foreign) {
      areResponding = true;
      calls.stream().filter(call -> foreign.isRestored || !call.isCampaign)
          .forEach(call -> call.count(foreign));
    } else if (error instanceof Answer.Unusable unusable && unusable.isFromNode) {
      onOwnCell(); // it still exists, but may have no leader
    }
  }

  void onOwnCell() {
    if (areResponding) {
      areResponding = false;
      campaignFailsAtMs = Long.MAX_VALUE;
      calls.forEach(WaitingCall::reset);
    }
  }
}

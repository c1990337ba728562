package holdfast;

import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/**
 * Fails an observer's read once only other cells have responded for 30 s, as after a restore. The
 * client never switches cells, so the observer would otherwise stay silent for ever.
 */
final class OtherCellTimeout {
  private final Cell cell;
  private final Scope call;
  private long failsAtMs = Long.MAX_VALUE; // set while the latest response is from another cell
  private Future<?> timer = CompletableFuture.completedFuture(null);

  OtherCellTimeout(Cell cell, Scope call) {
    this.cell = cell;
    this.call = call;
  }

  CompletableFuture<Answer> ask(Request request) {
    request.checkCell = this::onResponseFrom;
    call.onEnd(() -> timer.cancel(false));
    return KeyReads.ask(cell, request, call);
  }

  /** Any response from the client's own cell restarts the time, even one with the status 503. */
  private String onResponseFrom(String id) {
    String flaw = cell.checkId(id);
    long nowMs = Clock.nowMs();
    failsAtMs = flaw == null ? Long.MAX_VALUE : Math.min(failsAtMs, nowMs + Cell.OPEN_WITHIN_MS);
    timer.cancel(false);
    // The timer starts only when the backoff may delay the next response beyond the limit. One
    // stray response at the start of an outage therefore doesn't stop the observer.
    if (nowMs + Backoff.LONGEST_DELAY_MS >= failsAtMs) {
      timer = Loop.after(failsAtMs - nowMs,
          () -> call.end(HoldfastException.unavailable(new IOException(flaw))));
    }
    return flaw;
  }
}

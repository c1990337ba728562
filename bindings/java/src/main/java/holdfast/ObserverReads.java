package holdfast;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** The blocking reads and polls of one observer. They end if it closes or its cell is replaced. */
final class ObserverReads {
  static final long LONG_POLL_MS = 5000; // bounds the time to detect a hung node
  static final long COMPACTED_PAUSE_MS = 1000;

  private final Cell cell;
  private final Scope clientScope;
  private final String name;
  private final Scope scope = new Scope();

  /** The name is that of the election or prefix, for warnings. */
  ObserverReads(Cell cell, Scope clientScope, String name) {
    this.cell = cell;
    this.clientScope = clientScope;
    this.name = name;
  }

  void close() {
    Loop.MAIN.execute(
        () -> scope.end(new HoldfastException("closed", "the observer is closed", null)));
  }

  Answer read(Request request) throws HoldfastException, InterruptedException {
    return Reads.await(call -> ask(request, call), clientScope, scope);
  }

  void sleep(long ms) throws HoldfastException, InterruptedException {
    if (ms > 0) {
      Reads.await(call -> pause(ms, call), clientScope, scope);
    }
  }

  private CompletableFuture<Answer> ask(Request request, Scope call) {
    Future<?> warning = Loop.after(Cell.OPEN_WITHIN_MS,
        () -> cell.log.unanswered(name, Cell.OPEN_WITHIN_MS, cell.outage.describe()));
    call.onEnd(() -> warning.cancel(false));
    cell.otherCells.watch(call, false);
    return cell.askOwn(request, call);
  }

  /** Completes with an empty Answer after this time, or as soon as the scope ends. */
  private static CompletableFuture<Answer> pause(long ms, Scope call) {
    var over = new CompletableFuture<Answer>();
    new Scope(call).endAfter(ms, CancellationException::new)
        .onEnd(() -> over.complete(Answer.EMPTY));
    return over;
  }
}

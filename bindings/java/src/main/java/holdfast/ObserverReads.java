package holdfast;

import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;

/** The blocking reads and polls of one observer. They end if it closes or its cell is replaced. */
final class ObserverReads {
  static final long LONG_POLL_MS = 5000; // bounds the time to detect a hung node
  static final long POLL_EVERY_MS = 1000; // between short polls, and after compaction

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

  /** Counts the observer among the router's waiters, until stopWaiting(). */
  void startWaiting() {
    Loop.MAIN.execute(() -> cell.router.waiters.add(this));
  }

  void stopWaiting() {
    Loop.MAIN.execute(() -> cell.router.waiters.remove(this));
  }

  void close() {
    Loop.MAIN.execute(
        () -> scope.end(new HoldfastException("closed", "the observer is closed", null)));
  }

  Answer read(Request request) throws HoldfastException, InterruptedException {
    return Reads.await(call -> ask(request, call), clientScope, scope);
  }

  /** Polls for events. While descriptors are short, only the oldest waiters may long-poll. */
  Answer poll(Request waiting, Request brief) throws HoldfastException, InterruptedException {
    return Reads.await(call -> cell.router.mayWaitLong(this) ? ask(waiting, call)
        : pause(Pace.jitter(POLL_EVERY_MS), call).thenCompose(done -> ask(brief, call)),
        clientScope, scope);
  }

  void sleep(long ms) throws HoldfastException, InterruptedException {
    if (ms > 0) {
      Reads.await(call -> pause(ms, call), clientScope, scope);
    }
  }

  private CompletableFuture<Answer> ask(Request request, Scope call) {
    Future<?> warning = Loop.after(Cell.OPEN_WITHIN_MS,
        () -> cell.log.unanswered(name, Cell.OPEN_WITHIN_MS, cell.router.describeOutage()));
    call.onEnd(() -> warning.cancel(false));
    cell.router.otherCells.watch(call, false);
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

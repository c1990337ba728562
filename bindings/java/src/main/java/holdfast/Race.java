package holdfast;

import holdfast.Endpoint.Target;
import java.security.cert.CertificateException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import javax.net.ssl.SSLException;

/**
 * Sends overlapping tries of a request until the cell answers one, or the scope ends. It gives no
 * try up before that: a slow answer may be the only one.
 */
final class Race {
  private static final long FIRST_PAUSE_MS = 10;

  private final Cell cell;
  private final Request request;
  private final Scope scope;
  private final long everyMs;
  private final CompletableFuture<Answer> result = new CompletableFuture<>();
  private final Map<Target, Throwable> failures = new HashMap<>();
  private Target last;
  private long dueMs;
  private long pauseMs = FIRST_PAUSE_MS;
  private Future<?> timer = CompletableFuture.completedFuture(null);

  Race(Cell cell, Request request, Scope scope) {
    this.cell = cell;
    this.request = request;
    this.scope = scope;
    everyMs = Math.min(request.ttlMs / 20, 1000);
  }

  CompletableFuture<Answer> start() {
    scope.onEnd(() -> {
      timer.cancel(false);
      result.completeExceptionally(scope.reason());
    });
    if (!result.isDone()) {
      begin();
    }
    return result;
  }

  private void begin() {
    List<Target> all = cell.targets();
    int at = last != null ? all.indexOf(last) + 1
        : cell.preferred != null ? Math.max(all.indexOf(cell.preferred), 0) : 0;
    Target target = all.get(at % all.size());
    last = target;
    dueMs = Long.MAX_VALUE;
    beginWithin(request.waitMs + everyMs);
    // An opening outlasts the race, so that its lease can be closed.
    Scope own =
        request.unused == null ? new Scope(scope) : cell.within(Cell.OPEN_WITHIN_MS, cell.scope);
    own.run(bound -> target.endpoint().send(target.address(), request, bound))
        .whenComplete((answer, error) -> {
          if (error == null) {
            onAnswer(target, answer);
          } else {
            onFailure(target, Loop.unwrap(error));
          }
        });
  }

  private void beginWithin(long ms) {
    if (!result.isDone() && Clock.nowMs() + ms < dueMs) {
      dueMs = Clock.nowMs() + ms;
      timer.cancel(false);
      timer = Loop.after(ms, this::begin);
    }
  }

  private void onAnswer(Target target, Answer answer) {
    String flaw = request.check.apply(answer);
    if ((flaw != null || result.isDone()) && request.unused != null) {
      request.unused.accept(answer);
    }
    if (flaw != null) {
      onFailure(target, new Answer.Unusable(flaw));
    } else if (!result.isDone()) {
      cell.preferred = target;
      cell.lastFailure = null;
      result.complete(answer);
    }
  }

  private void onFailure(Target target, Throwable error) {
    if (result.isDone()) {
      return;
    }
    cell.lastFailure = error;
    failures.put(target, error);
    // If TLS is refused and no target can be reached, waiting won't help.
    List<Throwable> all = cell.targets().stream().map(failures::get).toList();
    if (request.unused != null
        && all.stream().noneMatch(each -> each == null || each instanceof Answer.Unusable)) {
      all.stream().filter(Race::isTlsRefusal).findFirst()
          .ifPresent(why -> result.completeExceptionally(HoldfastException.unavailable(why)));
    }
    beginWithin(pauseMs);
    pauseMs = Math.min(2 * pauseMs, everyMs);
  }

  /** A handshake that merely broke off is none. The JDK tells them apart only by their words. */
  private static boolean isTlsRefusal(Throwable error) {
    return error != null && (error instanceof CertificateException || isTlsRefusal(error.getCause())
        || error instanceof SSLException
            && String.valueOf(error.getMessage()).matches(".*(fatal alert|[Uu]nrecognized).*"));
  }
}

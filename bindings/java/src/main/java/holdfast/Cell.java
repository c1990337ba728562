package holdfast;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/** Sends requests to the endpoints, and knows which cell they belong to. */
final class Cell {
  static final long OPEN_WITHIN_MS = 30_000;
  static final long CLOSE_WITHIN_MS = 10_000;
  // So many sessions open or close at once. A larger burst would slow the answers down, and each
  // slow answer brings further tries.
  private static final int MAX_OPENINGS = 64;

  final List<Endpoint> endpoints;

  /** Ends with the client, and with it all requests. */
  final Scope scope = new Scope();

  /** The target that gave the last answer. */
  Endpoint.Target preferred;

  /** The failure of the last try, unless an answer has come since. */
  volatile Throwable lastFailure;

  private final Turns openings = new Turns(MAX_OPENINGS);
  private CompletableFuture<Void> survey;
  private String id;

  Cell(Config config) {
    if (config.endpoints.isEmpty()) {
      throw new IllegalArgumentException("no endpoints: pass some, or set HOLDFAST_ENDPOINTS");
    }
    var credentials = new Credentials(config);
    endpoints = config.endpoints.stream().map(text -> new Endpoint(text, credentials)).toList();
  }

  void close() {
    scope.end(HoldfastException.closed());
    endpoints.forEach(Endpoint::close);
  }

  List<Endpoint.Target> targets() {
    return endpoints.stream().flatMap(endpoint -> endpoint.targets().stream()).toList();
  }

  /** A scope after whose time the cell counts as unavailable. */
  Scope within(long ms, Scope parent) {
    return new Scope(parent).endAfter(ms, () -> HoldfastException.unavailable(lastFailure));
  }

  CompletableFuture<Answer> ask(Request request, Scope caller) {
    return new Scope(caller, scope).run(own -> new Race(this, request, own).start());
  }

  /** For the requests that open and close sessions. */
  CompletableFuture<Answer> askInTurn(Request request, Scope caller) {
    return openings.run(caller, () -> ask(request, caller));
  }

  /** Says what is wrong with another cell than the client's own, or gives null. */
  String checkId(String other) {
    return id == null || id.equals(other) ? null : Survey.twoCells(id, other);
  }

  /** Makes this the client's cell for life, unless the endpoints show another. */
  CompletableFuture<Void> confirm(String found, Scope caller) {
    if (survey == null || survey.isCompletedExceptionally()) {
      survey = Survey.run(this, found).thenRun(() -> id = found); // it outlasts an impatient caller
    }
    return caller.bound(survey).thenCompose(done -> checkId(found) == null
        ? CompletableFuture.completedFuture(null)
        : CompletableFuture.failedFuture(
            HoldfastException.unavailable(new IOException(checkId(found)))));
  }
}

package holdfast;

import holdfast.Endpoint.Target;
import java.io.IOException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.function.Predicate;
import javax.net.ssl.SSLContext;

/** A pool of connections to all addresses, and the attempts that are in flight on them. */
final class Connections {
  private static final long LONGEST_ATTEMPT_MS = 30_000;
  private static final int FEW_ATTEMPTS = 8;
  // A node that knows no leader responds with 503 after seconds, and an overloaded one at once.
  private static final long SLOW_REJECTION_MS = 1000;

  private final Credentials credentials;
  private final Workers workers;
  private final Executor loop;
  private final LeaderHint hint;
  private final Map<String, Transport> transports = new HashMap<>(); // keyed by Endpoint.tlsName
  private final Map<Target, String> authorities = new HashMap<>(); // of the latest request's URL
  private final Set<Attempt> underWay = new HashSet<>();
  private volatile long servedAtMs = Long.MIN_VALUE; // when a response showed that the cell works
  private boolean isClosed;

  Connections(Credentials credentials, Endpoint first, Workers workers, Executor loop,
      LeaderHint hint) {
    this.credentials = credentials;
    this.workers = workers;
    this.loop = loop;
    this.hint = hint;
    transportFor(first); // building the first one is slow, and would block the loop
  }

  Attempt send(Target target, Request request) {
    return send(new Attempt(target, request));
  }

  Attempt send(Attempt attempt) {
    final Target target = attempt.target;
    final Request request = attempt.request;
    Scope scope = attempt.scope.endAfter(LONGEST_ATTEMPT_MS, () -> Attempt.HUNG_UP);
    underWay.add(attempt);
    if (isClosed) {
      attempt.hangUp();
    }
    var listener = new ResponseListener(status -> isCutOff(attempt, status),
        request.isAboutKeys ? () -> attempt.receivedAtMs = Clock.nowMs() : null);
    var response = target.endpoint().message(target.address(), request, scope)
        .thenCompose(message -> {
          authorities.put(target, message.uri().getAuthority());
          return transportFor(target.endpoint())
              .send(message, request.isLongWait(), listener, scope);
        });
    scope.onEnd(() -> response.completeExceptionally(scope.reason()));
    if (request.isAboutKeys) { // parsing a large page on the loop would delay renewals
      response.thenApplyAsync(got -> Json.readObject(got.body()), workers).whenCompleteAsync(
          (fields, error) -> finish(attempt, error == null ? response.join() : null, fields, error),
          loop);
    } else {
      response.whenCompleteAsync((got, error) ->
          finish(attempt, got, got == null ? null : Json.readObject(got.body()), error), loop);
    }
    return attempt;
  }

  /**
   * Drops the idle connections after an overdue attempt, because they may be dead too, or lead to a
   * node that is cut off. Keeps them if a usable response has arrived since the attempt was sent,
   * or if our own HTTP threads are behind.
   */
  void reconnectAfter(Attempt overdue) {
    if (!hasServedSince(overdue.sentMs) && !workers.isBehind()) {
      // At the thread limit, keep the old transport. Its replacement would need a new thread.
      retire(each -> each.mayHaveIdleConnections() && Threads.canStart());
    }
  }

  /** True if an attempt would need a TLS handshake while the HTTP threads are already behind. */
  boolean wouldAddToBacklog(Target target) {
    Transport transport = transports.get(target.endpoint().tlsName);
    return target.endpoint().usesTls() && underWay.size() >= FEW_ATTEMPTS && workers.isBehind()
        && (transport == null || !transport.mayHaveIdleConnections());
  }

  boolean mayHaveIdleConnection(Target target) {
    Transport transport = transports.get(target.endpoint().tlsName);
    return transport != null && transport.mayHaveIdleConnection(authorities.get(target));
  }

  boolean hasServedSince(long ms) {
    return servedAtMs > ms;
  }

  void noteServed() {
    servedAtMs = Clock.nowMs();
  }

  void closeIdle() {
    retire(Transport::mayHaveIdleConnections);
  }

  void hangUp(Predicate<Attempt> which) {
    underWay.stream().filter(which).toList().forEach(Attempt::hangUp);
  }

  void close() {
    isClosed = true;
    hangUp(each -> true);
    retire(each -> true);
  }

  /**
   * True if the attempt's node found no leader while other attempts succeeded. A load balancer
   * would keep routing its connection to that node. In a real outage nothing succeeds, so
   * connections are reused. This runs on an HTTP thread.
   */
  private boolean isCutOff(Attempt attempt, int status) {
    return status == 503 && Clock.nowMs() - attempt.sentMs > SLOW_REJECTION_MS
        && hasServedSince(attempt.sentMs);
  }

  private void finish(Attempt attempt, Transport.Response response, Map<?, ?> fields,
      Throwable failure) {
    underWay.remove(attempt);
    if (failure != null) {
      Throwable error = Loop.unwrap(failure);
      // If the client cancelled the attempt, report that instead of the JDK's resulting error.
      attempt.fail(attempt.scope.reason() == Attempt.HUNG_UP ? Attempt.HUNG_UP
          : new IOException(attempt.target + ": " + HoldfastException.describe(error), error));
      return;
    }
    // A batch has status 200 even if all its changes have failed.
    if (response.status() < 500 && !attempt.request.body.containsKey("changes")) {
      noteServed();
    }
    hint.onResponse(attempt.target, response);
    try {
      attempt.succeed(Answer.read(attempt.request, response, fields, attempt.sentMs));
    } catch (Answer.Unusable unusable) {
      attempt.fail(unusable);
    }
  }

  private Transport transportFor(Endpoint endpoint) {
    SSLContext context = credentials.current();
    retire(each -> each.isOutdated(context));
    return transports.computeIfAbsent(
        endpoint.tlsName, name -> new Transport(context, name, workers));
  }

  private void retire(Predicate<Transport> which) {
    List<Transport> retired = transports.values().stream().filter(which).toList();
    transports.values().removeAll(retired);
    retired.forEach(Transport::retire);
  }
}

package holdfast;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Future;

/** A lease that renews itself, and knows until when its holds are certain. */
final class Lease {
  // Timers stand still while the machine sleeps, so a lease looks at the clock this often.
  private static final long WATCH_EVERY_MS = 250;
  private static final Map<String, Object> OWNER =
      Map.of("host", hostName(), "pid", ProcessHandle.current().pid());

  /** What a lease is opened with. Only holds with the same terms can use it in turn. */
  record Terms(long ttlMs, long minHoldMs) {
    // The cell checks the rest. The TTL paces the tries, so it must be sane before the first.
    Terms {
      if (ttlMs < 500 || ttlMs > 86_400_000) {
        throw new IllegalArgumentException("the TTL is " + ttlMs + " ms: give 500 ms to a day");
      }
    }
  }

  final Cell cell;
  final Terms terms;
  final String path;

  /** The tokens of the holds that the program was given. */
  final Set<String> tokens = ConcurrentHashMap.newKeySet();

  /** Ends with the lease. That stops the renewals for good, and sends nothing. */
  final Scope scope = new Scope();

  private final boolean forOneHold;
  private long deadlineMs = Long.MIN_VALUE; // under this object's monitor, as is the next
  private boolean timedOut;
  private long renewAtMs;
  private boolean isRenewing;
  private Future<?> timer;

  private Lease(Cell cell, Terms terms, Answer opened, boolean forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.forOneHold = forOneHold;
    path = "/v1/sessions/" + opened.text("session");
    extend(opened);
    timer = Loop.after(0, this::watch);
    scope.onEnd(() -> timer.cancel(false));
  }

  /** A lease that is for one hold ends when one of its locks is taken away. */
  static CompletableFuture<Lease> open(Cell cell, Terms terms, Scope caller, boolean forOneHold) {
    var body = Map.of("ttlMs", terms.ttlMs(), "minHoldMs", terms.minHoldMs(), "owner", OWNER);
    var request = new Request("POST", "/v1/sessions", body, terms.ttlMs());
    request.check = answer -> checkOpening(cell, answer);
    request.unused = answer -> deleteUnused(cell, answer, terms);
    return cell.within(Cell.OPEN_WITHIN_MS, caller).run(scope -> cell.askInTurn(request, scope))
        .thenCompose(opened -> {
          if (opened.error() != null) {
            return CompletableFuture.failedFuture(opened.error());
          }
          var lease = new Lease(cell, terms, opened, forOneHold);
          return cell.confirm(opened.cellId(), caller).whenComplete((done, error) -> {
            if (error != null) {
              lease.scope.end(error);
              deleteUnused(cell, opened, terms);
            }
          }).thenApply(done -> lease);
        });
  }

  /** Any thread may ask. False is final. */
  synchronized boolean isAlive() {
    if (scope.reason() == null && !timedOut && Clock.nowMs() >= deadlineMs) {
      timedOut = true;
      Loop.MAIN.execute(() -> scope.end(whyEnded()));
    }
    return scope.reason() == null && !timedOut;
  }

  synchronized boolean hasTimedOut() {
    return timedOut;
  }

  /** Only once isAlive() is false. */
  Throwable whyEnded() {
    return scope.reason() != null ? scope.reason() : new LockLostException(new HoldfastException(
        "unavailable", "no renewal was answered before the deadline", cell.lastFailure));
  }

  /** Sends a request, which also renews the lease. "queued" is an answer, not an error. */
  CompletableFuture<Answer> post(String route, Map<String, ?> body, Scope caller) {
    var known = new HashSet<>(tokens); // an answer can't know of a grant after its request
    var request = new Request("POST", path + route, body, terms.ttlMs());
    if (route.equals("/renew")) {
      request.check = Lease::checkRenewal;
    }
    return new Scope(scope, caller).run(own -> cell.ask(request, own)).thenCompose(answer -> {
      HoldfastException error = answer.error();
      if (error == null || error.code.equals("queued")) {
        learn(known, answer);
      } else if (error.code.equals("leaseNotFound")) {
        scope.end(new LockLostException(error));
      } else {
        return CompletableFuture.failedFuture(error);
      }
      return isAlive()
          ? CompletableFuture.completedFuture(answer) : CompletableFuture.failedFuture(whyEnded());
    });
  }

  private void learn(Set<String> known, Answer answer) {
    if (!isAlive()) {
      return; // a late answer revives nothing
    }
    extend(answer);
    if (answer.number("holdCount") > answer.list("holds").size()) {
      return; // the list is cut
    }
    answer.holds("holds").forEach(hold -> known.remove(hold.token()));
    for (String token : known) {
      if (tokens.remove(token) && forOneHold) {
        scope.end(new LockLostException(new IOException("the cell has taken token " + token)));
      }
    }
  }

  private synchronized void extend(Answer answer) {
    if (answer.deadlineMs() > deadlineMs) {
      long ttlMs = terms.ttlMs();
      deadlineMs = answer.deadlineMs();
      // G11: with a long TTL, a later renewal would need the cell's disks.
      renewAtMs = answer.sentMs() + (ttlMs < 60_000 ? ttlMs / 3 : Math.min(ttlMs / 5, 48_000));
    }
  }

  private void watch() {
    if (!isAlive()) {
      return;
    }
    if (!isRenewing && Clock.nowMs() >= renewAtMs) {
      isRenewing = true;
      post("/renew", Map.of(), scope).thenRun(() -> isRenewing = false); // or the lease has ended
    }
    long dueMs = (isRenewing ? deadlineMs : renewAtMs) - Clock.nowMs();
    timer = Loop.after(Math.min(dueMs, Math.min(WATCH_EVERY_MS, terms.ttlMs() / 20)), this::watch);
  }

  /** A renewal goes on after a refusal: another node, or a renewed certificate, may do better. */
  private static String checkRenewal(Answer answer) {
    HoldfastException error = answer.error();
    return error == null || error.code.equals("leaseNotFound") ? null : error.getMessage();
  }

  private static String checkOpening(Cell cell, Answer answer) {
    if (answer.error() != null) {
      return null;
    }
    return Clock.nowMs() >= answer.deadlineMs()
        ? "the answer took longer than the TTL allows" : cell.checkId(answer.cellId());
  }

  /** Tries only briefly. The lease is empty, and would expire by itself. */
  private static void deleteUnused(Cell cell, Answer opened, Terms terms) {
    if (opened.error() == null && cell.checkId(opened.cellId()) == null) {
      String path = "/v1/sessions/" + opened.text("session");
      var request = new Request("DELETE", path, Map.of(), terms.ttlMs());
      cell.within(Cell.CLOSE_WITHIN_MS, cell.scope).run(scope -> cell.askInTurn(request, scope));
    }
  }

  /** InetAddress would ask DNS for it. */
  private static String hostName() {
    try {
      return Files.readString(Path.of("/proc/sys/kernel/hostname")).trim();
    } catch (IOException notLinux) {
      return System.getenv().getOrDefault("HOSTNAME", "unknown");
    }
  }
}

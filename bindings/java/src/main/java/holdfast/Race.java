package holdfast;

import holdfast.Endpoint.Target;
import java.security.cert.CertificateException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import javax.net.ssl.SSLException;

/**
 * Sends overlapping tries of a request until the cell answers one, or the scope ends. An overdue
 * try goes on: a slow answer may be the only one.
 */
final class Race {
  // A caller that leaves sooner than this says nothing about the node.
  private static final long SHORTEST_PATIENCE_MS = 20;
  private static final int MAX_BEATS_BEHIND = 10;
  private static final long LINGER_MS = 5000; // a try also keeps a retired Transport open

  private final Router router;
  private final Request request;
  private final long beatMs;
  private final long beganMs = Clock.nowMs();
  private final CompletableFuture<Answer> result = new CompletableFuture<>();
  private final Map<Target, Throwable> failures = new HashMap<>();
  private final Set<Try> underWay = new HashSet<>();
  private Try latest;
  private int pauses;
  private int doubted;
  private boolean awaitsLateAnswer;
  private Future<?> timer = CompletableFuture.completedFuture(null);

  Race(Router router, Request request) {
    this.router = router;
    this.request = request;
    beatMs = Pace.beatMs(request.ttlMs);
  }

  /** The caller ends the scope, at the latest when it has the result. */
  CompletableFuture<Answer> run(Scope scope) {
    scope.onEnd(() -> {
      timer.cancel(false);
      router.precedence.onFinished(request);
      if (!result.isDone() && latest != null && latest.isUnderWay() && request.followsHint()) {
        router.hint.dropIfAt(latest.target);
      }
      // Else callers with short deadlines would all begin at the same silent node.
      if (!result.isDone() && latest != null && !router.hasAnswerSince(latest)
          && Clock.nowMs() > latest.sentMs + latest.request.waitMs + SHORTEST_PATIENCE_MS) {
        reportOverdue();
      }
      awaitsLateAnswer = !result.isDone() && request.late != null;
      underWay.forEach(this::leave);
      result.completeExceptionally(scope.reason());
    });
    if (!result.isDone()) {
      begin();
    }
    return result;
  }

  private void begin() {
    if (isDelayedHere()) {
      beginAfter(Workers.SLOW_MS);
      return;
    }
    reportOverdue();
    boolean isRetry = previous() != null;
    // One lost batch has more changes than the budget has retries.
    if (!router.admits(request, isRetry && latest.carrier == null)) {
      beginAfter(Pace.jitter(beatMs));
      return;
    }
    // A retry waits only briefly, because its answer pays for the next waiter's retry.
    Try attempt = latest == null && request.followsHint() ? router.sendFirst(request)
        : router.connections.send(
            router.choose(previous()), isRetry ? request.withShortWait() : request);
    latest = attempt;
    underWay.add(attempt);
    long usualMs = isRetry ? Pace.jitter(beatMs)
        : Pace.firstBeatMs(request.ttlMs, router.hint.target() != null);
    long patienceMs = attempt.isHinted ? router.hint.patienceMs(usualMs) : usualMs;
    beginAfter(attempt.request.waitMs + patienceMs);
    attempt.answer.whenComplete((answer, error) -> {
      underWay.remove(attempt);
      if (error != null) {
        onFailure(attempt, error);
      } else if (request.needsOrigin && answer.origin().isEmpty() && !result.isDone()) {
        askForOrigin(attempt, answer);
      } else {
        onAnswer(attempt, answer);
      }
    });
  }

  /** The attempt that the next one retries, or null. A hinted attempt is an extra one. */
  private Try previous() {
    return latest == null || latest.isHinted ? null : latest;
  }

  /**
   * Stands in for the header that a node of 0.5.0 doesn't send. It is best effort, because a proxy
   * may not forward the route: without a status, the answer counts.
   */
  private void askForOrigin(Try attempt, Answer answer) {
    Try status = Survey.askForStatus(router, attempt.target);
    underWay.add(status);
    status.answer.whenComplete((got, error) -> {
      underWay.remove(status);
      String origin = got == null ? "" : got.text("cell");
      String flaw = origin.isEmpty() ? null : request.checkCell.apply(origin);
      if (flaw != null) {
        onFailure(attempt, new Answer.Foreign(flaw));
      } else if (error == Try.HUNG_UP || Transport.lacksDescriptors(error)) {
        onFailure(attempt, error); // a shortage of descriptors must not skip the check
      } else {
        onAnswer(attempt, new Answer(answer.fields(), answer.sentMs(), origin));
      }
    });
  }

  /** Then the node is not at fault, and another try would only add work. */
  private boolean isDelayedHere() {
    boolean isPending = latest != null && latest.isUnderWay();
    long sinceMs = latest == null ? beganMs : latest.sentMs + latest.request.waitMs;
    return Clock.nowMs() < sinceMs + MAX_BEATS_BEHIND * beatMs && (isPending
        ? Loop.HTTP.isBehind() : router.connections.wouldAddToBacklog(router.choose(previous())));
  }

  private void beginAfter(long ms) {
    timer.cancel(false);
    timer = Loop.after(ms, this::begin);
  }

  private void leave(Try attempt) {
    if (request.opensSession()) {
      router.keepOrphan(attempt); // so that its lease can be kept or closed
    } else if (result.isDone() && !attempt.request.isLongWait()) {
      router.keepOrphan(attempt); // so that its connection returns to the pool
      attempt.scope.endAfter(LINGER_MS, () -> Try.HUNG_UP);
    } else {
      attempt.hangUp();
    }
  }

  private void reportOverdue() {
    if (latest != null && latest.isUnderWay() && !latest.hasMissed) {
      router.hint.dropIfAt(latest.target);
      router.onOverdue(latest, router.connections);
    }
  }

  private void onAnswer(Try attempt, Answer answer) {
    String flaw = request.check.apply(answer);
    if (awaitsLateAnswer && flaw == null && answer.error() == null) {
      awaitsLateAnswer = false;
      request.late.accept(answer);
      return;
    }
    if ((flaw != null || result.isDone()) && request.unused != null) {
      request.unused.accept(answer);
    }
    if (flaw != null) {
      onFailure(attempt, new Answer.Unusable(flaw));
    } else if (attempt.isHinted && doubts(answer.error())) {
      onFailure(attempt, answer.error()); // the preferred target may still accept this client
    } else if (doubts(answer.error()) && takeChance()) {
      router.connections.closeIdle();
      onFailure(attempt, answer.error());
    } else if (!result.isDone()) {
      router.onAnswer(attempt, answer.renews());
      result.complete(attempt.isHinted ? answer.asHinted() : answer);
    }
  }

  /** A refusal may be a stranger's, so each address and a balancer get some chances first. */
  private boolean takeChance() {
    return !router.named.isEmpty() && ++doubted <= router.targets().size() + 3;
  }

  private boolean doubts(HoldfastException refusal) {
    return refusal != null && refusal.code.matches(
        "unknownHost|unauthenticated" + (request.opensSession() ? "|permissionDenied" : ""));
  }

  private void onFailure(Try attempt, Throwable error) {
    if (result.isDone()) {
      return;
    }
    if (error == Batch.REFUSED) {
      if (attempt == latest) {
        latest = null; // the node has not seen the change, so it begins again
        begin();
      }
      return;
    }
    router.onFailure(attempt, error, router.connections);
    if (Transport.lacksDescriptors(error)) {
      router.precedence.onLackOfDescriptors(request);
    }
    failures.put(attempt.target, error);
    if (attempt == latest) {
      beginAfter(attempt.isHinted ? 0 : Pace.pauseMs(pauses++, beatMs));
    }
    // If TLS is refused and no target can be reached, waiting won't help.
    List<Throwable> all = router.targets().stream().map(failures::get).toList();
    if (request.failsOnTls
        && all.stream().noneMatch(each -> each == null || each instanceof Answer.Unusable)) {
      all.stream().filter(Race::isTlsRefusal).findFirst().filter(why -> !takeChance())
          .ifPresent(why -> result.completeExceptionally(HoldfastException.unavailable(why)));
    }
  }

  /** A handshake that merely broke off is none. The JDK tells them apart only by their words. */
  private static boolean isTlsRefusal(Throwable error) {
    return error != null && (error instanceof CertificateException || isTlsRefusal(error.getCause())
        || error instanceof SSLException
            && String.valueOf(error.getMessage()).matches(".*(fatal alert|[Uu]nrecognized).*"));
  }
}

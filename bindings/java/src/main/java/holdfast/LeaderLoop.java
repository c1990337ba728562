package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.math.BigDecimal;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** One call of Client.lead(), on the caller's thread. An interrupt of that thread is a shutdown. */
final class LeaderLoop {
  private static final long PAUSE_MS = 1000;
  private static final String HAS_ENDED = "lead() has ended, and won't campaign again";

  private final Client client;
  private final Scope clientScope;
  private final Log log;
  private final String name;
  private final LeaderWork work;
  private final String[] retriedCodes; // those of a campaign's temporary errors

  LeaderLoop(Client client, Scope clientScope, Log log, String name, LeaderWork work,
      String... retriedCodes) {
    this.client = client;
    this.clientScope = clientScope;
    this.log = log;
    this.name = name;
    this.work = work;
    this.retriedCodes = retriedCodes;
  }

  void run(String value, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    try {
      serveTerms(value, options);
    } catch (ExecutionException failed) {
      warn(HAS_ENDED + ": the work failed", failed.getCause());
      throw failed;
    } catch (HoldfastException error) {
      reportEnd(error);
      throw error;
    } catch (RuntimeException | Error error) {
      warn(HAS_ENDED, error);
      throw error;
    }
    warn(HAS_ENDED + ": the work returned");
  }

  void reportEnd(HoldfastException error) {
    if (!hasCode(error, "closed")) {
      warn(HAS_ENDED + ": " + error.getMessage());
    }
  }

  private void serveTerms(String value, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    Objects.requireNonNull(work, "work");
    while (true) {
      boolean isFinished = false;
      try {
        isFinished = serveTerm(client.campaign(name, value, options), options.terms().ttlMs());
      } catch (HoldfastException error) {
        throwIfInterrupted();
        if (!hasCode(error, retriedCodes)) {
          throw error;
        }
        warn("the campaign failed, and will be retried: " + error.getMessage());
      }
      throwIfInterrupted();
      if (isFinished) {
        return;
      }
      if (clientScope.reason() != null) {
        throw HoldfastException.closed();
      }
      Thread.sleep(PAUSE_MS);
    }
  }

  /** Runs the work, and resigns. Returns false if the term counts as lost. */
  private boolean serveTerm(Grant grant, long ttlMs) throws ExecutionException {
    Throwable failure = new LeaderTerm(grant, work, ttlMs, () -> warnOverdue(ttlMs)).run();
    // held() can't classify a failure: after a forced release, a fenced write fails before the
    // client notices the loss.
    Throwable resignError = resign(grant);
    if (failure != null) {
      if (resignError == null || failure instanceof Error) {
        throw new ExecutionException(failure);
      }
      warn("the work failed in a term that counts as lost", failure);
      return false;
    }
    if (resignError instanceof LockLostException) {
      return false;
    }
    if (resignError != null) {
      warn("the resignation is unconfirmed: " + HoldfastException.describe(resignError));
    }
    return true;
  }

  /** Returns null if the cell confirms. Unlike Grant.close(), it waits despite an interrupt. */
  private static Throwable resign(Grant grant) {
    try {
      grant.release().join();
      return null;
    } catch (CompletionException error) {
      return error.getCause();
    }
  }

  private static void throwIfInterrupted() throws InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
  }

  /** Logs on another thread, because this one must stay free to pass on a shutdown. */
  private void warnOverdue(long ttlMs) {
    String seconds = BigDecimal.valueOf(ttlMs, 3).stripTrailingZeros().toPlainString();
    String line = lineOf("the leadership ended " + seconds + " s ago, but the work has not"
        + " returned, and may overlap with the next leader's");
    Loop.start(() -> {
      log.enqueue(line);
      return CompletableFuture.completedFuture(null);
    });
  }

  private void warn(String text) {
    log.warn(lineOf(text));
  }

  /** The stack trace is part of the message, because a logger would print it without escaping. */
  private void warn(String text, Throwable failure) {
    var trace = new StringWriter();
    String cause;
    try {
      cause = failure.toString();
      failure.printStackTrace(new PrintWriter(trace));
    } catch (RuntimeException brokenMessage) { // it must not replace the failure
      cause = failure.getClass().getName();
    }
    String indented = Stream.of(trace.toString().split(System.lineSeparator()))
        .map(line -> "\n  " + Messages.printable(line.replace("\t", "  ")))
        .collect(Collectors.joining());
    log.warn(lineOf(text + ": " + cause) + indented);
  }

  private String lineOf(String text) {
    return Messages.printable("election " + Json.write(name) + ": " + text);
  }
}

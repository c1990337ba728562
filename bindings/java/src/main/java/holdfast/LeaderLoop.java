package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.util.Objects;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;

/** One call of Client.lead(), on the caller's thread. An interrupt of that thread is a shutdown. */
final class LeaderLoop {
  private static final long PAUSE_MS = 1000;

  private final Client client;
  private final Scope clientScope;
  private final Log log;
  private final String name;
  private final LeaderWork work;

  LeaderLoop(Client client, Scope clientScope, Log log, String name, LeaderWork work) {
    this.client = client;
    this.clientScope = clientScope;
    this.log = log;
    this.name = name;
    this.work = Objects.requireNonNull(work, "work");
  }

  void run(String value, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    while (true) {
      boolean isFinished = false;
      try {
        isFinished = serveTerm(client.campaign(name, value, options));
      } catch (HoldfastException error) {
        throwIfInterrupted();
        if (!hasCode(error, "unavailable")) {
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
  private boolean serveTerm(Grant grant) throws ExecutionException {
    Throwable failure = new LeaderTerm(grant, work).run();
    // held() can't classify a failure: after a forced release, a fenced write fails before the
    // client notices the loss.
    Throwable resignError = resign(grant);
    if (failure != null) {
      if (resignError == null || failure instanceof Error) {
        throw new ExecutionException(failure);
      }
      warn("the work failed in a term that counts as lost: " + failure);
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

  private void warn(String text) {
    log.warn("election " + Json.write(name) + ": " + text);
  }
}

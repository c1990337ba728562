package holdfast;

import java.util.Objects;
import java.util.concurrent.ExecutionException;

/** One call of Client.register(). It publishes the key before each run of the work. */
final class Registration {
  final String key;
  volatile byte[] value; // the last one that a grant has sent, unless the cell rejected it
  private final String firstValue;
  private final LeaderWork work;
  private volatile HoldfastException rejection; // of the latest publish

  Registration(String key, String value, LeaderWork work) {
    this.key = Objects.requireNonNull(key, "key");
    firstValue = Objects.requireNonNull(value, "value");
    this.work = Objects.requireNonNull(work, "work");
  }

  void run(Client client, Leaders leaders, Log log, LockOptions options)
      throws HoldfastException, InterruptedException, ExecutionException {
    // After an outage, the lost sessions count against a quota of leases until they expire.
    var loop = new LeaderLoop(
        client, leaders, log, key, this::serveTerm, "unavailable", "resourceExhausted");
    try {
      // Check first, or a standby would learn of its mistake only when it is needed.
      KeyLimits.checkName(key);
      value = KeyLimits.utf8("value", firstValue);
      KeyLimits.checkValue(value);
    } catch (HoldfastException invalid) {
      loop.reportEnd(invalid);
      throw invalid;
    }
    try {
      loop.run("", options);
    } catch (ExecutionException failed) {
      if (failed.getCause() == rejection) {
        throw rejection; // like a rejected campaign, since the application's work hasn't failed
      }
      throw failed;
    }
  }

  private void serveTerm(Grant grant) throws Exception {
    grant.writer.ephemeral.registration = this;
    try {
      grant.publish(key, value);
    } catch (LockLostException lost) {
      return; // lead() notices the loss when it resigns, and campaigns again
    } catch (HoldfastException error) {
      rejection = error;
      throw error;
    }
    if (!grant.shouldStop()) {
      work.run(grant);
    }
  }
}

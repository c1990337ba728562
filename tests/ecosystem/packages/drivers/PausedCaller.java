import static java.util.concurrent.CompletableFuture.completedFuture;

import holdfast.Client;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.LockOptions;
import holdfast.Txn;
import java.time.Duration;
import java.util.List;
import java.util.logging.Level;
import java.util.logging.Logger;

/** The program that LockDebugger runs. One thread calls the API, and another probes the client. */
final class PausedCaller {
  private static final Duration TTL = Duration.ofMinutes(10);
  private static final LockOptions OPTIONS = LockOptions.defaults().withTtl(TTL);
  private static final LockOptions SOON_LOST = OPTIONS.withMaxHold(Duration.ofMillis(1));
  private static final Logger LOGGER = Logger.getLogger("holdfast");

  private final Client client;
  private final Client toClose = Client.connect();
  private final Holdfast session = new Holdfast(List.of(System.getenv("HOLDFAST_ENDPOINTS")), TTL);
  private volatile boolean hasFinished;

  private PausedCaller(Client client) throws Exception {
    this.client = client;
  }

  private void callEverything() throws Exception {
    try (Grant grant = client.campaign("election", "value", OPTIONS);
        var observer = client.observe("election")) {
      grant.held();
      client.leader("election");
      observer.next();
      grant.releaseAsync().get();
      grant.releaseAsync().get(); // now this thread submits the callback
    }
    client.lead("election", "value", OPTIONS, Grant::held);
    useKeys();

    var lock = client.getLock("lock", OPTIONS);
    lock.lock();
    client.describe("lock");
    client.tryLock("lock");
    client.lockAsync("lock", OPTIONS).cancel(false);
    lock.unlock();
    client.withLockAsync("lock", OPTIONS, grant -> completedFuture(null)).get();

    Grant lost = client.lock("lost", SOON_LOST);
    lost.lost().get();
    lost.releaseAsync();

    String token = session.acquire("session", TTL).orElseThrow();
    session.holds(token);
    session.release("session", token);
    session.close();
    toClose.close();
  }

  private void useKeys() throws Exception {
    var keys = client.keys();
    long revision = keys.put("keys/a", "value");
    keys.commit(new Txn().ifRevision("keys/a", revision).put("keys/a", new byte[1]));
    keys.get("keys/a");
    keys.list("keys/");
    try (var observer = keys.observe("keys/")) {
      observer.next();
      keys.delete("keys/a");
      observer.next();
    }
    try (Grant grant = client.lock("keys", OPTIONS)) {
      grant.publish("keys/b", "value");
      grant.keys().put("keys/b", new byte[1]);
      grant.keys().commit(new Txn().publish("keys/b", "value").publish("keys/c", new byte[1]));
    }
    client.register("keys/c", "value", OPTIONS, Grant::held);
  }

  /** Needs the loop, I/O, the callbacks' threads, and the renewer's review of every lease. */
  private static void probe(Client client) throws Exception {
    client.lockAsync("probe", SOON_LOST).get().lost().get();
  }

  private Thread newCaller() {
    return new Thread(() -> {
      try {
        callEverything();
        hasFinished = true;
      } catch (Exception failure) {
        throw new AssertionError(failure);
      }
    }, "caller");
  }

  /** Probes for each byte of input, and then prints a line. */
  public static void main(String[] args) throws Exception {
    LOGGER.setLevel(Level.OFF);
    Client client = Client.connect();
    client.lock("keeps-the-threads", OPTIONS);
    new PausedCaller(client).callEverything(); // loads the classes before the slow, traced run
    var traced = new PausedCaller(client);
    traced.newCaller().start();
    while (System.in.read() >= 0) {
      probe(client);
      System.out.println();
    }
    System.exit(traced.hasFinished ? 0 : 1);
  }
}

import holdfast.Client;
import holdfast.Grant;
import holdfast.LockOptions;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;

/** An application of Container. It checks that its callbacks have its context class loader. */
public final class Deployed implements AutoCloseable {
  private final Client client = Client.connect();
  private final Logger logger = Logger.getLogger("holdfast");

  /** Is the first to use the client, and so starts its threads and initializes its classes. */
  public Deployed() throws Exception {
    var logged = new CompletableFuture<ClassLoader>();
    logger.setFilter(line -> logged.complete(contextLoader()));

    Grant blocker = client.lock("deployed");
    var brief = LockOptions.defaults().withMaxHold(Duration.ofSeconds(1));
    var lost = new CompletableFuture<ClassLoader>();
    var granted = client.lockAsync("deployed", brief).thenApply(grant -> {
      grant.lost().thenRun(() -> lost.complete(contextLoader()));
      return contextLoader();
    });
    blocker.close();
    expectOwnLoader("lockAsync's callback", granted);
    expectOwnLoader("lost()'s callback", lost);
    expectOwnLoader("the logger", logged); // which reports the end of the maximum hold time
  }

  @Override
  public void close() {
    logger.setFilter(null);
    client.close();
  }

  private static ClassLoader contextLoader() {
    return Thread.currentThread().getContextClassLoader();
  }

  private static void expectOwnLoader(String who, CompletableFuture<ClassLoader> seen)
      throws Exception {
    if (seen.get(60, TimeUnit.SECONDS) != Deployed.class.getClassLoader()) {
      throw new AssertionError(who + " has the context class loader " + seen.get());
    }
  }
}

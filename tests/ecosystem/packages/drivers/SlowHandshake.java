import holdfast.Client;
import holdfast.Config;
import holdfast.LockOptions;
import java.security.SecureRandom;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import javax.net.ssl.SSLContext;

/** Acquires a lock while another client's TLS handshake blocks its thread for ever. */
final class SlowHandshake extends SecureRandom {
  private static final long serialVersionUID = 1;
  private static final long PATIENCE_S = 30;
  private static final CompletableFuture<Void> HAS_BLOCKED = new CompletableFuture<>();

  @Override
  public void nextBytes(byte[] bytes) {
    if (Thread.currentThread().isDaemon()) { // SSLContext.init calls this on the main thread too
      HAS_BLOCKED.complete(null);
      new CompletableFuture<Void>().join();
    }
  }

  /** Takes a node's HOST:PORT, and the name of a lock. */
  public static void main(String[] args) throws Exception {
    var context = SSLContext.getInstance("TLS");
    context.init(null, null, new SlowHandshake());
    Config config = Config.fromEnvironment();
    Client.connect(config.withEndpoints(List.of(args[0])).withSslContext(context))
        .lockAsync(args[1], LockOptions.defaults());
    HAS_BLOCKED.get(PATIENCE_S, TimeUnit.SECONDS);
    Client plain = Client.connect(List.of(args[0]));
    plain.lockAsync(args[1], LockOptions.defaults()).get(PATIENCE_S, TimeUnit.SECONDS).close();
  }
}

import holdfast.Client;
import holdfast.Config;
import holdfast.LockOptions;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Tries settings, as probes.py describes. */
final class Probe {
  public static void main(String[] all) {
    for (int i = 0; i < all.length; i += 6) {
      String[] args = Arrays.copyOfRange(all, i, i + 6);
      String outcome = "refused ";
      try (Client client = Client.connect(config(args))) {
        outcome = "failed ";
        client.lockAsync(args[0], LockOptions.defaults())
            .get(Long.parseLong(args[1]), TimeUnit.MILLISECONDS);
        outcome = "ok";
      } catch (Exception error) {
        var trace = new StringWriter();
        error.printStackTrace(new PrintWriter(trace));
        outcome += trace.toString().replaceAll("\\s+", " ");
      }
      System.out.println(outcome);
    }
  }

  private static Config config(String[] args) {
    Config config = Config.fromEnvironment();
    config = args[2].isEmpty() ? config : config.withEndpoints(List.of(args[2]));
    config = args[3].isEmpty() ? config : config.withCaCert(Path.of(args[3]));
    return args[4].isEmpty() ? config : config.withCertificate(Path.of(args[4]), Path.of(args[5]));
  }
}

import holdfast.Client;
import holdfast.Grant;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutionException;
import java.util.logging.LogManager;

/**
 * Many separate Java clients that run for elections. election_crowds.py describes its input and
 * output.
 */
final class JavaLeaders {
  private JavaLeaders() {}

  private static void serve(String name, Grant grant) {
    System.out.println("leads " + name + " " + grant.token());
    grant.lost().join();
    System.out.println("lost " + name + " " + grant.token());
  }

  private static void lead(String name) {
    try {
      Client.connect().lead(name, "", grant -> serve(name, grant));
      System.err.println(name + ": lead has returned");
    } catch (IOException | InterruptedException | ExecutionException error) {
      error.printStackTrace();
    } finally {
      Runtime.getRuntime().halt(1);
    }
  }

  public static void main(String[] args) throws IOException {
    LogManager.getLogManager().reset(); // discards the clients' warnings
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    input.lines().forEach(name -> new Thread(() -> lead(name)).start());
    Runtime.getRuntime().halt(0);
  }
}

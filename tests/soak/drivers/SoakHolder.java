import holdfast.Client;
import holdfast.Grant;
import holdfast.LockOptions;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;

/** The Java client behind the commands that holders.py describes. */
public final class SoakHolder {
  private static final Client CLIENT = Client.connect();
  private static final Map<String, Grant> GRANTS = new ConcurrentHashMap<>();

  private static Object lock(String worker, String name, Duration wait) throws Exception {
    Grant grant = CLIENT.tryLock(name, wait, LockOptions.defaults()).orElse(null);
    if (grant == null) {
      return "busy";
    }
    GRANTS.put(worker, grant);
    return grant.token();
  }

  private static Object observe(String name) throws Exception {
    try (var observer = CLIENT.observe(name)) {
      while (true) {
        observer.next();
      }
    }
  }

  private static Object run(String worker, String[] words) throws Exception {
    switch (words[1]) {
      case "lock":
        return lock(worker, words[2], Duration.ofMillis(Long.parseLong(words[3])));
      case "held":
        return GRANTS.get(worker).held();
      case "release":
        GRANTS.remove(worker).close();
        return "";
      case "observe":
        return observe(words[2]);
      default:
        System.gc();
        return Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory();
    }
  }

  private static void respond(String[] words) {
    try {
      System.out.println(words[0] + " ok " + run(words[0], words));
    } catch (Exception error) {
      System.out.println(words[0] + " failed " + error.toString().replace('\n', ' '));
    }
  }

  /** Runs the commands concurrently. */
  public static void main(String[] args) {
    var threads = Executors.newCachedThreadPool();
    new BufferedReader(new InputStreamReader(System.in)).lines()
        .forEach(line -> threads.execute(() -> respond(line.split(" "))));
  }
}

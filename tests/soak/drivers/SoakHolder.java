import holdfast.Client;
import holdfast.Grant;
import holdfast.KeyValue;
import holdfast.LockOptions;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.stream.Collectors;

/** The Java client behind the commands that holders.py describes. */
public final class SoakHolder {
  private static final Client CLIENT = Client.connect();
  private static final Map<String, Grant> GRANTS = new ConcurrentHashMap<>();
  private static volatile List<KeyValue> state = List.of();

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

  private static Object follow(String prefix) throws Exception {
    try (var observer = CLIENT.keys().observe(prefix)) {
      while (true) {
        state = observer.next();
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
      case "put":
        return GRANTS.get(worker).keys().put(words[2], words[3]);
      case "publish":
        GRANTS.get(worker).publish(words[2], words[3]);
        return "";
      case "register":
        CLIENT.register(words[2], "up", grant -> Thread.sleep(Long.MAX_VALUE));
        return "";
      case "follow":
        return follow(words[2]);
      case "state":
        return state.stream().map(each -> each.key() + "=" + each.value())
            .collect(Collectors.joining(" "));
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

import holdfast.Client;
import holdfast.Grant;
import holdfast.Holdfast;
import holdfast.Leader;
import holdfast.LockLostException;
import holdfast.LockOptions;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.locks.LockSupport;
import java.util.logging.Logger;

/** The Java package behind the commands that driver.py describes. */
public final class Driver {
  private static final Logger LOGGER = logger(System.getenv("DRIVER_LOGGER"));
  private static final Client CLIENT = Client.connect();
  private static final Map<String, Grant> GRANTS = new ConcurrentHashMap<>();
  private static final Map<String, Thread> THREADS = new ConcurrentHashMap<>();
  private static final Map<String, Semaphore> STEPS = new ConcurrentHashMap<>();
  private static volatile Holdfast session;

  private static Logger logger(String kind) {
    Logger logger = Logger.getLogger("holdfast");
    logger.setFilter(kind == null ? null : line -> {
      System.out.println("log ok " + line.getMessage());
      if (kind.equals("throws")) {
        throw new IllegalStateException("the logger is broken");
      } else if (kind.equals("hangs")) {
        sleepForGood();
      }
      return false;
    });
    return logger;
  }

  private static void sleepForGood() {
    while (true) {
      LockSupport.park();
    }
  }

  private static String describe(String name) throws Exception {
    var lock = CLIENT.describe(name);
    var text = new StringBuilder().append(lock.waiters());
    for (var holder : lock.holders()) {
      var owner = holder.owner();
      text.append(" %d,%s,%d,%s,%s,%s".formatted(holder.token(), owner.host(), owner.pid(),
          owner.program(), owner.user(), holder.reason()));
    }
    return text.toString();
  }

  private static Duration ms(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }

  private static LockOptions options(Map<String, String> given) {
    LockOptions options = LockOptions.defaults();
    for (String name : given.keySet()) {
      String value = given.get(name);
      options = name.equals("ttl") ? options.withTtl(ms(value))
          : name.equals("shared") ? options.shared()
          : name.equals("also") ? options.withNames(value)
          : name.equals("capacity") ? options.withCapacity(Integer.parseInt(value))
          : name.equals("permits") ? options.withPermits(Integer.parseInt(value))
          : name.equals("reason") ? options.withReason(value)
          : name.equals("max_hold") ? options.withMaxHold(ms(value))
          : name.equals("min_hold") ? options.withMinHold(ms(value)) : options;
    }
    return options;
  }

  private static String lock(String id, Map<String, String> given) throws Exception {
    String name = given.get("name");
    Grant grant = given.containsKey("timeout")
        ? CLIENT.tryLock(name, ms(given.get("timeout")), options(given)).orElse(null)
        : given.containsKey("async")
        ? CLIENT.lockAsync(name, options(given)).get() : CLIENT.lock(name, options(given));
    return grant == null ? null : keep(id, grant);
  }

  private static String keep(String id, Grant grant) {
    GRANTS.put(id, grant);
    grant.lost().thenRun(() -> System.out.println(id + "/lost ok"));
    return grant.token() + " " + grant.permitNumbers().toString().replaceAll("[\\[\\],]", "");
  }

  private static String state(Optional<Leader> state) {
    return state.map(leader -> "%d x%s x%s %s %d".formatted(leader.token(),
        HexFormat.of().formatHex(leader.valueBytes()),
        HexFormat.of().formatHex(leader.value().getBytes(StandardCharsets.UTF_8)),
        leader.owner().host(), leader.owner().pid())).orElse("vacant");
  }

  private static Semaphore steps(String id) {
    return STEPS.computeIfAbsent(id, unknown -> new Semaphore(0));
  }

  private static String observe(String id, Map<String, String> given) throws Exception {
    try (var observer = CLIENT.observe(given.get("name"))) {
      for (int number = 1; ; number++) {
        System.out.println(id + "/" + number + " ok " + state(observer.next()));
        if (given.containsKey("step")) {
          steps(id).acquire();
        }
      }
    }
  }

  /** While one callback blocks, any thread that touches the same future may run the next. */
  private static String closeInCallbacks(String name) {
    var callbacks = new ArrayList<CompletableFuture<Void>>();
    for (int i = 0; i < 20; i++) {
      var locked = CLIENT.lockAsync(name + i, LockOptions.defaults().withTtl(ms("600000")));
      for (int twice = 0; twice < 2; twice++) {
        callbacks.add(locked.thenAccept(grant -> grant.releaseAsync().join()));
      }
    }
    callbacks.forEach(CompletableFuture::join);
    return "";
  }

  private static Object run(String id, String verb, Map<String, String> given) throws Exception {
    switch (verb) {
      case "lock":
        return lock(id, given);
      case "describe":
        return describe(given.get("name"));
      case "campaign":
        return keep(id, CLIENT.campaign(given.get("name"), given.get("value"), options(given)));
      case "leader":
        return state(CLIENT.leader(given.get("name")));
      case "observe":
        return observe(id, given);
      case "next":
        steps(given.get("of")).release();
        return "";
      case "hog":
        for (int i = 0; i < 1000; i++) {
          ForkJoinPool.commonPool().execute(Driver::sleepForGood);
        }
        return "";
      case "callbacks":
        return closeInCallbacks(given.get("name"));
      case "held":
        return GRANTS.get(given.get("of")).held();
      case "release":
        GRANTS.get(given.get("of")).close();
        return "";
      case "cancel":
        THREADS.get(given.get("of")).interrupt();
        return "";
      case "close":
        CLIENT.close();
        return "";
      case "threads":
        return Thread.activeCount();
      case "session_open":
        session = new Holdfast(List.of(given.get("endpoint")), Duration.ofSeconds(10));
        return "";
      case "session_acquire":
        return session.acquire(given.get("name"), ms(given.get("timeout"))).orElse(null);
      case "session_holds":
        return session.holds(given.get("token"));
      case "session_release":
        session.release(given.get("name"), given.get("token"));
        return "";
      default:
        session.close();
        return "";
    }
  }

  private static String outcome(String[] words) {
    var given = new HashMap<String, String>();
    for (String word : List.of(words).subList(2, words.length)) {
      given.put(word.split("=")[0], word.split("=", 2)[1]);
    }
    try {
      Object result = run(words[0], words[1], given);
      return result == null ? "busy" : "ok " + result;
    } catch (InterruptedException interrupted) {
      return "cancelled";
    } catch (Exception error) {
      return (error instanceof LockLostException ? "lost " : "failed ") + error.getMessage();
    }
  }

  /** Gives each command a thread. */
  public static void main(String[] args) {
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
      String[] words = line.split(" ");
      var thread = new Thread(() -> System.out.println(words[0] + " " + outcome(words)));
      THREADS.put(words[0], thread);
      thread.start();
    });
  }
}

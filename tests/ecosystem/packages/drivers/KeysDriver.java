import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import holdfast.Client;
import holdfast.Grant;
import holdfast.HoldfastException;
import holdfast.KeyValue;
import holdfast.Keys;
import holdfast.LockLostException;
import holdfast.LockOptions;
import holdfast.Txn;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.logging.Logger;
import java.util.stream.Stream;

/** The Java client's keys behind the commands that keys_driver.py describes. */
final class KeysDriver {
  private static final Logger LOGGER = Logger.getLogger("holdfast");
  private static final Client CLIENT = Client.connect();
  private static final Map<String, KeysDriver> COMMANDS = new ConcurrentHashMap<>();

  private final String id;
  private final String verb;
  private final Map<String, String> given = new HashMap<>();
  private final BlockingQueue<String> inbox = new LinkedBlockingQueue<>();
  private final Thread thread = new Thread(this::respond);
  private volatile Grant grant;
  private int events;

  private KeysDriver(String line) {
    List<String> words = List.of(line.split(" "));
    id = words.get(0);
    verb = words.get(1);
    for (String word : words.subList(2, words.size())) {
      String[] pair = word.split("=", 2);
      given.put(pair[0], pair[1]);
    }
  }

  private static void say(String id, String kind, Object text) {
    System.out.println(id + " " + kind + " " + String.valueOf(text).replace('\n', ' '));
  }

  private void emit(String text) {
    say(id + "/" + ++events, "ok", text);
  }

  private static byte[] bytes(String word) {
    return HexFormat.of().parseHex(word.substring(1));
  }

  private static String text(String word) {
    return new String(bytes(word), UTF_8);
  }

  private static String hex(byte[] bytes) {
    return "x" + HexFormat.of().formatHex(bytes);
  }

  private static String hex(String text) {
    return hex(text.getBytes(UTF_8));
  }

  private static String state(List<KeyValue> all) {
    return all.stream()
        .map(each -> hex(each.key()) + ":" + hex(each.valueBytes()) + ":" + each.revision())
        .collect(joining(" "));
  }

  private Stream<String[]> items(String name) {
    return Stream.ofNullable(given.get(name))
        .flatMap(list -> Stream.of(list.split(","))).map(item -> item.split(":"));
  }

  private Txn txn() {
    var txn = new Txn();
    items("if").forEach(item -> txn.ifRevision(text(item[0]), Long.parseLong(item[1])));
    if (given.containsKey("text")) {
      items("put").forEach(item -> txn.put(text(item[0]), text(item[1])));
      items("publish").forEach(item -> txn.publish(text(item[0]), text(item[1])));
    } else {
      items("put").forEach(item -> txn.put(text(item[0]), bytes(item[1])));
      items("publish").forEach(item -> txn.publish(text(item[0]), bytes(item[1])));
    }
    items("delete").forEach(item -> txn.delete(text(item[0])));
    return txn;
  }

  private LockOptions options() {
    var all = LockOptions.defaults().withTtl(Duration.ofMillis(Long.parseLong(given.get("ttl"))));
    if (given.containsKey("also")) {
      all = all.withNames(text(given.get("also")));
    }
    if (given.containsKey("capacity")) {
      all = all.withCapacity(Integer.parseInt(given.get("capacity")));
    }
    return given.containsKey("shared") ? all.shared() : all;
  }

  private void observe(Keys keys, String prefix) throws Exception {
    try (var observer = keys.observe(prefix)) {
      while (true) {
        emit(state(observer.next()));
        if (given.containsKey("step")) {
          inbox.take();
        }
      }
    }
  }

  private void work(Grant term) throws Exception {
    grant = term;
    emit("working " + term.token());
    String message;
    try {
      message = inbox.take();
    } catch (InterruptedException told) {
      emit(term.shouldStop() ? "told" : "shouldStop() is false");
      message = takeDespiteInterrupts();
    }
    if (message.equals("fail")) {
      throw new IOException("planted failure");
    }
  }

  private String takeDespiteInterrupts() {
    while (true) {
      try {
        return inbox.take();
      } catch (InterruptedException again) {
        continue; // a loss and a shutdown can both interrupt the work
      }
    }
  }

  private Object run() throws Exception {
    KeysDriver of = COMMANDS.get(given.getOrDefault("of", ""));
    Keys keys = of == null || of.grant == null ? CLIENT.keys() : of.grant.keys();
    String key = text(given.getOrDefault("key", "x"));
    String value = given.get("value");
    boolean isText = given.containsKey("text");
    switch (verb) {
      case "get" -> {
        return state(keys.get(key).stream().toList());
      }
      case "text" -> {
        return hex(keys.get(key).orElseThrow().value());
      }
      case "list" -> {
        return state(keys.list(key));
      }
      case "put" -> {
        return isText ? keys.put(key, text(value)) : keys.put(key, bytes(value));
      }
      case "commit" -> {
        return keys.commit(txn()).entrySet().stream()
            .map(each -> hex(each.getKey()) + ":" + each.getValue()).collect(joining(" "));
      }
      case "publish" -> {
        if (isText) {
          of.grant.publish(key, text(value));
        } else {
          of.grant.publish(key, bytes(value));
        }
      }
      case "lock" -> {
        grant = CLIENT.lock(key, options());
        return grant.token();
      }
      case "held" -> {
        return of.grant.held();
      }
      case "observe" -> observe(keys, key);
      case "delete" -> keys.delete(key);
      case "register" -> CLIENT.register(key, text(value), options(), this::work);
      case "release" -> of.grant.close();
      case "send" -> of.inbox.add(given.get("message"));
      case "cancel" -> of.thread.interrupt();
      case "close" -> CLIENT.close();
      case "ready" -> { }
      default -> throw new IllegalArgumentException("unknown verb");
    }
    return "";
  }

  private void respond() {
    try {
      say(id, "ok", run());
    } catch (InterruptedException interrupted) {
      say(id, "cancelled", "");
    } catch (HoldfastException error) {
      say(id, error instanceof LockLostException ? "lost" : error.code, error.getMessage());
    } catch (Exception error) {
      say(id, "failed", error + ": " + error.getCause());
    }
  }

  /** Gives each command a thread. */
  public static void main(String[] args) {
    LOGGER.setFilter(line -> {
      say("log", "ok", line.getMessage());
      return false;
    });
    new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> {
      var command = new KeysDriver(line);
      COMMANDS.put(command.id, command);
      command.thread.start();
    });
  }
}

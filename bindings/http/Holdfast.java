// A client of Holdfast's HTTP API for Java 17 and later, to copy. docs/http.md has its rules.
//
//   java Holdfast.java http://lock1:7420,http://lock2:7420 billing/ledger
//
// takes the lock, and keeps it until its standard input ends.
import java.io.IOException;
import java.io.OutputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;

/**
 * A lease that renews itself. It makes one change at a time, so each thread opens its own. After an
 * interrupt the outcome of a change is unknown, so close the session then.
 */
public final class Holdfast implements AutoCloseable {
  private static final long OPEN_WITHIN_MS = 30_000;
  private static final long PAUSE_MS = 50;
  private static final long ORIGIN = System.nanoTime();
  private static final HttpClient HTTP =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  /** A refusal by the cell, or the code leaseLost when the deadline has passed. */
  public static final class Refused extends IOException {
    private static final long serialVersionUID = 1;
    public final String code;

    Refused(String code, String message) {
      super(code + ": " + message);
      this.code = code;
    }
  }

  /**
   * The JDK reads no JSON. A node escapes each quote inside a string, so a pattern finds the few
   * fields that are needed here. Use your JSON library if you read more.
   */
  private record Answer(int status, String json, long sentMs) {
    List<String> all(String field) {
      var pattern = Pattern.compile("\"" + field + "\":(?:(\\d+)|\"((?:[^\"\\\\]++|\\\\.)*+)\")");
      return pattern.matcher(json).results().map(m -> m.group(m.group(1) == null ? 2 : 1)).toList();
    }

    String first(String field) {
      return all(field).stream().findFirst().orElse("");
    }

    long deadlineMs() {
      return sentMs + Long.parseLong(first("validForMs"));
    }
  }

  private final List<String> nodes;
  private final long ttlMs;
  private String path = "/v1/sessions";
  private long seq;
  private volatile int node;
  // Under this object's monitor: the deadline, and when each token that it holds arrived.
  private long deadlineMs = nowMs() + OPEN_WITHIN_MS;
  private final Map<String, Long> tokens = new HashMap<>();

  /** Takes the URLs of some nodes, or of a load balancer. */
  public Holdfast(List<String> nodes, Duration ttl) throws Refused, InterruptedException {
    this.nodes = List.copyOf(nodes);
    ttlMs = ttl.toMillis();
    String request = "{\"ttlMs\":%s,\"owner\":{\"pid\":%s}}";
    Answer opened = send("POST", "", request.formatted(ttlMs, ProcessHandle.current().pid()), 0);
    path += "/" + opened.first("session");
    deadlineMs = opened.deadlineMs();
    Thread renewer = new Thread(() -> renewUntilLost(opened), "holdfast");
    renewer.setDaemon(true);
    renewer.start();
  }

  /** The token, or nothing after the timeout. */
  public Optional<String> acquire(String name, Duration timeout)
      throws Refused, InterruptedException {
    long untilMs = nowMs() + timeout.toMillis();
    String request = "{\"seq\":%s,\"locks\":[{\"name\":%s}],\"waitMs\":%s}";
    long number = ++seq;
    Answer answer;
    do {
      long waitMs = Math.max(100, Math.min(untilMs - nowMs(), ttlMs / 3));
      answer = send("POST", "/acquire", request.formatted(number, quoted(name), waitMs), waitMs);
    } while (answer.status() == 423 && nowMs() < untilMs);
    if (answer.status() == 423) {
      answer = send("POST", "/cancel", "{\"seq\":" + ++seq + "}", 0);
    }
    // Changes come one at a time, so a token that is new here is this grant's.
    synchronized (this) {
      Optional<String> token =
          answer.all("token").stream().filter(each -> !tokens.containsKey(each)).findFirst();
      token.ifPresent(granted -> tokens.put(granted, nowMs()));
      return token;
    }
  }

  /** Ask before each step of the work, and give the token to what you write to. */
  public synchronized boolean holds(String token) {
    return isAlive() && tokens.containsKey(token);
  }

  public void release(String name, String token) throws Refused, InterruptedException {
    synchronized (this) {
      tokens.remove(token);
    }
    String request = "{\"seq\":%s,\"lock\":%s,\"token\":\"%s\"}";
    send("POST", "/release", request.formatted(++seq, quoted(name), token), 0);
  }

  @Override
  public void close() {
    synchronized (this) {
      tokens.clear();
    }
    try {
      send("DELETE", "", "", 0);
    } catch (Refused lost) {
      // The lease expires by itself.
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    synchronized (this) {
      deadlineMs = 0;
    }
  }

  private static long nowMs() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }

  private static String quoted(String name) {
    return '"' + name.replace("\\", "\\\\").replace("\"", "\\\"") + '"';
  }

  private synchronized boolean isAlive() {
    return nowMs() < deadlineMs;
  }

  private void renewUntilLost(Answer last) {
    try {
      while (true) {
        Thread.sleep(Math.max(0, last.sentMs() + ttlMs / 3 - nowMs()));
        last = send("POST", "/renew", "{}", 0);
      }
    } catch (Refused | InterruptedException ended) {
      // The session is closed, lost or refused. Its deadline moves no more.
    }
  }

  /** Sends the same request to one node after another, until one answers or the deadline comes. */
  private Answer send(String method, String route, String json, long waitMs)
      throws Refused, InterruptedException {
    while (isAlive()) {
      int asked = node;
      Answer answer = ask(method, nodes.get(asked) + path + route, json, waitMs + ttlMs / 6);
      if (answer.status() > 501) {
        node = (asked + 1) % nodes.size();
        Thread.sleep(PAUSE_MS);
      } else if (learn(answer)) {
        return answer;
      }
    }
    throw new Refused("leaseLost", "the session's deadline has passed");
  }

  /** False if the answer comes too late. */
  private synchronized boolean learn(Answer answer) throws Refused {
    if (!isAlive()) {
      return false;
    }
    if (answer.status() == 410) {
      deadlineMs = 0;
    }
    if (answer.status() >= 400 && answer.status() != 423) {
      throw new Refused(answer.first("code"), answer.first("message"));
    }
    if (answer.status() == 200 || answer.status() == 423) {
      deadlineMs = Math.max(deadlineMs, answer.deadlineMs());
      Set<String> held = new HashSet<>(answer.all("token"));
      // The answer can't know of a grant that came after its request.
      tokens.entrySet().removeIf(t -> t.getValue() < answer.sentMs() && !held.contains(t.getKey()));
    }
    return true;
  }

  /** A node that is silent counts as a 503. */
  private static Answer ask(String method, String url, String json, long patienceMs)
      throws InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(url))
        .header("Content-Type", "application/json")
        .method(method, HttpRequest.BodyPublishers.ofString(json));
    long sentMs = nowMs();
    var call = HTTP.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString());
    try {
      HttpResponse<String> response = call.get(patienceMs, TimeUnit.MILLISECONDS);
      return new Answer(response.statusCode(), response.body(), sentMs);
    } catch (ExecutionException | TimeoutException silent) {
      return new Answer(503, "", sentMs);
    } finally {
      call.cancel(true);
    }
  }

  private static void readAllInput() {
    try {
      System.in.transferTo(OutputStream.nullOutputStream());
    } catch (IOException ended) {
      // That is the input's end too.
    }
  }

  public static void main(String[] args) throws IOException, InterruptedException {
    try (var session = new Holdfast(List.of(args[0].split(",")), Duration.ofSeconds(10))) {
      String token = session.acquire(args[1], Duration.ofDays(1)).orElseThrow();
      System.out.println("held " + token);
      var input = new Thread(Holdfast::readAllInput);
      input.setDaemon(true);
      input.start();
      while (input.isAlive() && session.holds(token)) {
        Thread.sleep(PAUSE_MS);
      }
      if (!session.holds(token)) {
        throw new IOException("the lock was lost");
      }
      session.release(args[1], token);
    }
  }
}

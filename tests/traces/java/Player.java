package holdfast;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.logging.LogManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLHandshakeException;

/**
 * The Java client's player, which players.py describes. The other classes of this directory are
 * compiled instead of the package's classes with the same names.
 */
final class Player {
  private static final List<Map<String, ?>> REPORTS = new ArrayList<>();

  private final Map<String, Runnable> cancels = new HashMap<>();
  private final Map<String, Grant> grants = new HashMap<>(); // by the name of their call
  private Client client;
  private Cell cell;

  public static void main(String[] args)
      throws IOException, GeneralSecurityException, ReflectiveOperationException {
    LogManager.getLogManager().reset(); // discards the client's warnings
    Pace.random = () -> 0;
    var player = new Player();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      REPORTS.clear();
      player.obey(Answer.parse(line)); // Answer has accessors for JSON
      Scheduler.advance(Clock.atMs);
      System.out.println(Json.write(REPORTS));
    }
  }

  static void report(String action, Map<String, ?> details) {
    var report = new HashMap<String, Object>(details);
    report.putAll(Map.of("action", action, "atMs", Clock.atMs));
    REPORTS.add(report);
  }

  private void obey(Answer command)
      throws HoldfastException, GeneralSecurityException, ReflectiveOperationException {
    switch (command.text("do")) {
      case "connect" -> {
        connect(command.list("endpoints").stream().map(String::valueOf).toList());
        resolve(command.object("hosts"));
      }
      case "confirm" -> cell.confirm(command.text("cell"), cell.main, new Scope());
      case "start" -> command.objects("requests").forEach(this::ask);
      case "lock" ->
          command.list("names").forEach(name -> lock((String) name, command.number("ttlMs")));
      case "release" ->
          reportEnd(command.text("name"), grants.get(command.text("name")).releaseAsync());
      case "leader" -> readLeader(command.text("name"), command.text("election"));
      case "cancel" -> cancels.get(command.text("name")).run();
      case "close" -> ((Pool) field(client, "pool").get(client)).close(); // Client.close blocks
      case "rotate" -> {
        field(cell.credentials, "context").set(cell.credentials, SSLContext.getInstance("TLS"));
        cell.reviewStreams();
      }
      case "resolve" -> {
        resolve(command.object("hosts"));
        cell.reviewStreams();
      }
      case "advance" -> Scheduler.advance(command.number("toMs"));
      default -> notifyListener(WebSocket.LISTENERS.get((int) command.number("stream")), command);
    }
  }

  private static void notifyListener(WebSocket.Listener listener, Answer command) {
    switch (command.text("do")) {
      case "connected" -> listener.onConnected();
      case "receive" -> listener.onInput(List.of(command.text("message")));
      case "bytes" -> listener.onInput(List.of());
      case "refuse" -> listener.onFailure(new Upgrade.Rejected(
          (int) command.number("status"), command.text("cell"), command.text("body")));
      case "fail" -> listener.onFailure(command.text("error").equals("tls")
          ? new SSLHandshakeException("bad_certificate") : new IOException("connection reset"));
      default -> throw new IllegalArgumentException("unknown command " + command);
    }
  }

  private void connect(List<String> endpoints) throws ReflectiveOperationException {
    Scheduler.reset();
    WebSocket.LISTENERS.clear();
    client = Client.connect(endpoints);
    cell = (Cell) field(client, "cell").get(client);
  }

  /** Gives the endpoints with host names their addresses, and prevents real lookups. */
  private void resolve(Answer hosts) throws ReflectiveOperationException {
    for (Endpoint endpoint : cell.endpoints) {
      if (endpoint.isName) {
        endpoint.targets = hosts.list(endpoint.tlsHost()).stream()
            .map(address -> new Endpoint.Target(endpoint, (String) address)).toList();
        endpoint.isResolved = true;
        field(endpoint, "resolveAtMs").set(endpoint, Pace.NEVER);
      }
    }
  }

  private static Field field(Object owner, String name) throws ReflectiveOperationException {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  private void ask(Answer asked) {
    String kind = asked.text("kind");
    var body = Map.of(
        "waitMs", asked.number("waitMs"), "reason", "x".repeat((int) asked.number("padding")));
    var request = new Request(
        kind.equals("read") ? "GET" : "POST", asked.text("path"), body, asked.number("ttlMs"));
    request.isRenewal = kind.equals("renew");
    if (kind.equals("open")) {
      request.givesUp = true;
      request.unused = answer -> { };
    }
    String name = asked.text("name");
    var scope = new Scope();
    cancels.put(name, () -> scope.end(new CancellationException()));
    (request.opensSession() ? cell.askInTurn(request, scope) : cell.ask(request, scope))
        .handle((got, error) ->
            got == null ? "failed" : got.error() == null ? "ok" : got.error().code)
        .thenAccept(result -> report("finish", Map.of("name", name, "result", result)));
  }

  private void lock(String name, long ttlMs) {
    CompletableFuture<Grant> call =
        client.lockAsync(name, LockOptions.defaults().withTtl(Duration.ofMillis(ttlMs)));
    cancels.put(name, () -> call.cancel(false));
    reportEnd(name, call.thenAccept(grant -> grants.put(name, grant)));
    call.thenCompose(Grant::lost).thenRun(() -> report("lose", Map.of("name", name)));
  }

  /** Client.leader would block this thread, so this starts the same read without waiting. */
  private void readLeader(String name, String election) throws HoldfastException {
    Request request = Reads.lock(election);
    var scope = new Scope();
    cancels.put(name, () -> scope.end(new CancellationException()));
    reportEnd(name, cell.within(Cell.OPEN_WITHIN_MS, scope).run(own -> cell.askOwn(request, own)));
  }

  private static void reportEnd(String name, CompletableFuture<?> call) {
    call.whenComplete((result, error) ->
        report("finish", Map.of("name", name, "result", error == null ? "ok" : "failed")));
  }
}

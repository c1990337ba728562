package holdfast;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.logging.LogManager;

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
      throws IOException, HoldfastException, ReflectiveOperationException {
    LogManager.getLogManager().reset(); // discards the client's warnings
    Pace.random = (least, bound) -> bound - 1;
    var player = new Player();
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      REPORTS.clear();
      player.obey(new Answer(Json.readObject(line), 0, "")); // Answer has accessors for JSON
      Scheduler.advance(Clock.atMs);
      System.out.println(Json.write(REPORTS));
    }
  }

  static void report(String action, Map<String, ?> details) {
    var report = new HashMap<String, Object>(details);
    report.putAll(Map.of("action", action, "atMs", Clock.atMs));
    REPORTS.add(report);
  }

  private void obey(Answer command) throws HoldfastException, ReflectiveOperationException {
    int id = (int) command.number("id");
    switch (command.text("do")) {
      case "connect" -> connect(command.list("endpoints").stream().map(String::valueOf).toList());
      case "confirm" -> cell.confirm(command.text("cell"), new Scope());
      case "start" -> command.objects("requests").forEach(this::ask);
      case "lock" ->
          command.list("names").forEach(name -> lock((String) name, command.number("ttlMs")));
      case "session" -> reportEnd(command.text("name"),
          Lease.open(cell, new Lease.Terms(command.number("ttlMs"), 0), cell.scope, null));
      case "release" ->
          reportEnd(command.text("name"), grants.get(command.text("name")).releaseAsync());
      case "leader" -> readLeader(command.text("name"), command.text("election"));
      case "cancel" -> cancels.get(command.text("name")).run();
      case "respond" -> Transport.respond(id, new Transport.Response((int) command.number("status"),
          command.text("cell"), command.text("leader"), command.text("body")));
      case "fail" -> Transport.fail(id, command.text("error"));
      case "close" -> ((Pool) fieldOfClient("pool")).close(); // Client.close would block
      case "advance" -> Scheduler.advance(command.number("toMs"));
      default -> throw new IllegalArgumentException("unknown command " + command);
    }
  }

  private void connect(List<String> endpoints) throws ReflectiveOperationException {
    Scheduler.reset();
    client = Client.connect(endpoints);
    cell = (Cell) fieldOfClient("cell");
  }

  private Object fieldOfClient(String name) throws ReflectiveOperationException {
    Field field = Client.class.getDeclaredField(name);
    field.setAccessible(true);
    return field.get(client);
  }

  private void ask(Answer asked) {
    String kind = asked.text("kind");
    long waitMs = asked.number("waitMs");
    var request = new Request(kind.equals("read") ? "GET" : "POST", asked.text("path"),
        waitMs > 0 ? Map.of("waitMs", waitMs) : Map.of(), asked.number("ttlMs"));
    request.beginsChange = kind.matches("acquire|release");
    if (kind.matches("release|renew")) {
      long deadlineMs = Clock.nowMs() + request.ttlMs;
      request.freesUntilMs = () -> deadlineMs;
    }
    if (kind.equals("open")) {
      request.failsOnTls = true;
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

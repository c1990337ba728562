import com.sun.jdi.Bootstrap;
import com.sun.jdi.Location;
import com.sun.jdi.StackFrame;
import com.sun.jdi.ThreadReference;
import com.sun.jdi.VirtualMachine;
import com.sun.jdi.event.Event;
import com.sun.jdi.event.EventSet;
import com.sun.jdi.event.MethodEntryEvent;
import com.sun.jdi.event.ThreadDeathEvent;
import com.sun.jdi.event.ThreadStartEvent;
import com.sun.jdi.request.EventRequest;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;

/**
 * Pauses the calling thread of PausedCaller wherever it holds a lock, including the JDK's own, and
 * checks that the client still works. Prints the stack of each pause.
 */
final class LockDebugger {
  private static final long PATIENCE_S = 30;
  // A virtual thread keeps its carrier while the JVM loads, links or initializes for it. Thread and
  // ThreadGroup stopped sharing monitors between threads when virtual threads were introduced.
  private static final Pattern EXEMPT = Pattern.compile(
      "ClassLoader\\.loadClass|java\\.lang\\.invoke\\.|<clinit>|\\.Thread\\.(<init>|start|exit)");

  private final VirtualMachine vm;
  private final Set<List<Location>> checked = new HashSet<>();

  private LockDebugger() throws Exception {
    var launcher = Bootstrap.virtualMachineManager().defaultConnector();
    var arguments = launcher.defaultArguments();
    arguments.get("main").setValue("PausedCaller");
    arguments.get("options").setValue(
        "-XX:TieredStopAtLevel=1 -cp \"" + System.getProperty("java.class.path") + "\"");
    vm = launcher.launch(arguments);
    new Thread(() -> vm.process().errorReader().lines().forEach(System.err::println)).start();
  }

  private void traceCaller() throws Exception {
    var requests = vm.eventRequestManager();
    enable(requests.createThreadStartRequest());
    while (true) {
      EventSet events = vm.eventQueue().remove();
      for (Event event : events) {
        if (event instanceof ThreadStartEvent start && start.thread().name().equals("caller")) {
          event.request().disable();
          var entries = requests.createMethodEntryRequest();
          entries.addThreadFilter(start.thread());
          enable(entries);
          var death = requests.createThreadDeathRequest();
          death.addThreadFilter(start.thread());
          enable(death);
        } else if (event instanceof MethodEntryEvent entry) {
          onEntry(entry);
        } else if (event instanceof ThreadDeathEvent) {
          vm.dispose();
          return;
        }
      }
      events.resume();
    }
  }

  private void onEntry(MethodEntryEvent entry) throws Exception {
    ThreadReference caller = entry.thread();
    int innermost = entry.method().name().startsWith("unlock") ? 0
        : caller.ownedMonitorsAndFrames().stream()
            .mapToInt(monitor -> monitor.stackDepth()).min().orElse(-1);
    if (innermost < 0) {
      return;
    }
    List<Location> stack =
        caller.frames().stream().skip(innermost).map(StackFrame::location).toList();
    String methods = stack.stream().map(Location::method).toList().toString();
    if (checked.add(stack) && !EXEMPT.matcher(methods).find()) {
      System.out.println(methods);
      probe();
    }
  }

  private void probe() throws Exception {
    vm.process().outputWriter().append('?').flush();
    var response = new FutureTask<>(vm.process().inputReader()::readLine);
    new Thread(response).start();
    try {
      response.get(PATIENCE_S, TimeUnit.SECONDS);
    } catch (TimeoutException stalled) {
      throw new AssertionError("the client waits for a lock that the last stack holds", stalled);
    }
  }

  private static void enable(EventRequest request) {
    request.setSuspendPolicy(EventRequest.SUSPEND_EVENT_THREAD);
    request.enable();
  }

  /** Exits with the status of PausedCaller. */
  public static void main(String[] args) throws Exception {
    var debugger = new LockDebugger();
    Process program = debugger.vm.process();
    try {
      debugger.traceCaller();
      program.getOutputStream().close();
      System.exit(program.waitFor());
    } finally {
      program.destroyForcibly();
    }
  }
}

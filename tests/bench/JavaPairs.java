import holdfast.Client;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.LongAdder;

/** The benchmark's Java client. languages.py describes its arguments and its output. */
final class JavaPairs {
  private JavaPairs() {}

  private static String lockName(int worker) {
    return "bench/" + ProcessHandle.current().pid() + "/" + worker;
  }

  private static long cpuNanos() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
  }

  private static void step(Client client) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    while (input.readLine() != null) {
      var grant = client.lock(lockName(0));
      System.out.println("acquired");
      grant.close();
      System.out.println("released");
    }
  }

  private static void load(Client client, int workers, int warmUpSeconds, int seconds)
      throws Exception {
    var pairs = new LongAdder();
    var stopping = new AtomicBoolean();
    var threads = Executors.newFixedThreadPool(workers);
    var running = new ArrayList<Future<?>>();
    for (int worker = 0; worker < workers; worker++) {
      String name = lockName(worker);
      running.add(threads.submit(() -> {
        while (!stopping.get()) {
          client.lock(name).close();
          pairs.increment();
        }
        return null;
      }));
    }
    threads.shutdown();
    Thread.sleep(warmUpSeconds * 1000L);
    final long cpuBefore = cpuNanos();
    final long began = System.nanoTime();
    final long pairsBefore = pairs.sum();
    Thread.sleep(seconds * 1000L);
    double counted = pairs.sum() - pairsBefore;
    System.out.println("{\"pairs_s\": " + counted * 1e9 / (System.nanoTime() - began)
        + ", \"cpu_us\": " + (cpuNanos() - cpuBefore) / 1e3 / counted + "}");
    stopping.set(true);
    for (var worker : running) {
      worker.get();
    }
  }

  public static void main(String[] args) throws Exception {
    try (var client = Client.connect()) {
      if (args.length == 0) {
        step(client);
        System.exit(0);
      }
      load(client, Integer.parseInt(args[0]), Integer.parseInt(args[1]), Integer.parseInt(args[2]));
    }
  }
}

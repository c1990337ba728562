import holdfast.Client;
import holdfast.Grant;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/** Holds a lock for longer than its TTL, while virtual threads keep every carrier busy. */
final class BusyCarriers {
  private static final long HOLD_S = 20;
  private static final int BATCH_ITEMS = 6000;
  private static final long ITEM_MS = 20;

  private static void startBatch(ExecutorService tasks, Client client, Grant grant, String name) {
    for (int i = 0; i < BATCH_ITEMS; i++) {
      int item = i;
      tasks.submit(() -> {
        compute(ITEM_MS);
        if (grant.held() && item % 20 < 4) { // neighbours, so that they contend
          client.lock(name + "/" + item).close();
        }
        return null;
      });
    }
  }

  private static void compute(long ms) {
    long beganNs = System.nanoTime();
    while (System.nanoTime() - beganNs < TimeUnit.MILLISECONDS.toNanos(ms)) {
      Thread.onSpinWait();
    }
  }

  /** Takes the workload, "batch" or "long-task", and the name of a lock. */
  public static void main(String[] args) throws Exception {
    // Java 17 must be able to compile this file.
    var tasks =
        (ExecutorService) Executors.class.getMethod("newVirtualThreadPerTaskExecutor").invoke(null);
    Client client = Client.connect();
    Grant grant = client.lock(args[1]);
    if (args[0].equals("batch")) {
      startBatch(tasks, client, grant, args[1]);
    } else {
      tasks.execute(() -> compute(Long.MAX_VALUE));
    }
    Future<?> queued = tasks.submit(() -> { });
    TimeUnit.SECONDS.sleep(HOLD_S);
    System.out.println("held=" + grant.held() + " starved=" + !queued.isDone());
  }
}

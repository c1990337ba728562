import holdfast.Client;
import holdfast.KeyValue;
import java.lang.management.ManagementFactory;

/** The benchmark's Java observer of keys. keys.py describes its arguments and its output. */
final class JavaKeys {
  private JavaKeys() {}

  private static long liveHeapBytes() {
    System.gc();
    return ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed();
  }

  public static void main(String[] args) throws Exception {
    try (var client = Client.connect(); var observer = client.keys().observe(args[1])) {
      while (true) {
        var keys = observer.next();
        long newest = keys.stream().mapToLong(KeyValue::revision).max().orElseThrow();
        long heap = keys.get(0).value().equals("heap") ? liveHeapBytes() : 0;
        System.out.println(keys.size() + " " + newest + " " + heap);
      }
    }
  }
}

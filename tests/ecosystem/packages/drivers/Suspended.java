import holdfast.Client;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.concurrent.atomic.AtomicReference;

/** The Java program of suspend_test.py. */
final class Suspended {
  private Suspended() {}

  /** Takes no arguments. */
  public static void main(String[] args) throws Exception {
    try (Client client = Client.connect()) {
      client.describe("before");
      Thread.sleep(2000);
      advanceClock(30_000);
      client.describe("after");
    }
  }

  /** Records a suspend as Clock does, which leaves the timers alone. */
  private static void advanceClock(long sleptMs) throws ReflectiveOperationException {
    Field field = Class.forName("holdfast.Clock").getDeclaredField("OFFSETS");
    field.setAccessible(true);
    @SuppressWarnings("unchecked")
    var offsets = (AtomicReference<Object>) field.get(null);
    Class<?> type = offsets.get().getClass();
    Method wallMs = type.getDeclaredMethod("wallMs");
    Constructor<?> constructor = type.getDeclaredConstructor(long.class, long.class);
    wallMs.setAccessible(true);
    constructor.setAccessible(true);
    offsets.set(constructor.newInstance(wallMs.invoke(offsets.get()), sleptMs));
  }
}

import holdfast.Client;
import holdfast.Grant;
import java.lang.ref.WeakReference;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.logging.Logger;

/**
 * A container with the client in its shared class loader. It runs Deployed, undeploys it, and fails
 * unless its class loader is collected. The arguments are Deployed's directory, and "idle" or
 * "busy". A busy container holds a lock of its own, so the client's threads keep running.
 */
public final class Container {
  private static final int PATIENCE_S = 30;

  private Container() {}

  /** Runs the scenario. */
  public static void main(String[] args) throws Exception {
    Logger.getLogger("holdfast"); // so that the JDK's own singletons belong to the container
    var grants = new Grant[1];
    WeakReference<ClassLoader> loader = deploy(Path.of(args[0]),
        () -> grants[0] = args[1].equals("busy") ? Client.connect().lock("container") : null);
    for (int i = 0; i < 2 * PATIENCE_S && loader.get() != null; i++) {
      Thread.sleep(500);
      System.gc();
    }
    if (loader.get() != null) {
      throw new AssertionError("the application's class loader is still reachable");
    }
    if (grants[0] != null) {
      grants[0].close();
    }
  }

  private static WeakReference<ClassLoader> deploy(Path classes, Callable<?> whileDeployed)
      throws Exception {
    try (var loader = new URLClassLoader(new URL[] {classes.toUri().toURL()})) {
      var start = new FutureTask<>(
          () -> (AutoCloseable) loader.loadClass("Deployed").getConstructor().newInstance());
      var thread = new Thread(start);
      thread.setContextClassLoader(loader);
      thread.start();
      AutoCloseable application = start.get();
      whileDeployed.call();
      application.close();
      return new WeakReference<>(loader);
    }
  }
}

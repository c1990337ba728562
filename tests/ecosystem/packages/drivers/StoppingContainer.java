import holdfast.Client;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;

/**
 * A container whose application has its own copy of the client. Like Tomcat, it loads no further
 * classes for an undeployed application. It undeploys Bundling before that has left its election,
 * and fails unless the election becomes vacant. The arguments are Bundling's directory, "lead" or
 * "register", and "leader" or "standby".
 */
public final class StoppingContainer extends URLClassLoader {
  private static final int PATIENCE_S = 30;
  // Until a renewal has loaded its classes, an undeployed application's lease expires anyway.
  private static final long FIRST_RENEWAL_MS = 5000;

  private volatile boolean isStopped;

  private StoppingContainer(URL... classPath) {
    super(classPath, getPlatformClassLoader());
  }

  @Override
  protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
    if (isStopped) {
      throw new ClassNotFoundException(name);
    }
    return super.loadClass(name, resolve);
  }

  private void undeploy(Thread application) throws InterruptedException {
    Thread.sleep(FIRST_RENEWAL_MS);
    isStopped = true;
    application.interrupt();
  }

  private static void await(String what, Callable<Boolean> condition) throws Exception {
    for (int i = 0; !condition.call(); i++) {
      if (i == 10 * PATIENCE_S) {
        throw new AssertionError("timed out waiting until " + what);
      }
      Thread.sleep(100);
    }
  }

  /** Runs the scenario. */
  public static void main(String[] args) throws Exception {
    URL jar = Client.class.getProtectionDomain().getCodeSource().getLocation();
    String name = args[1];
    try (var loader = new StoppingContainer(Path.of(args[0]).toUri().toURL(), jar);
        var client = Client.connect()) {
      var isWorking = new CountDownLatch(1);
      var application = (Thread) loader.loadClass("Bundling")
          .getConstructor(String.class, CountDownLatch.class).newInstance(name, isWorking);
      if (args[2].equals("leader")) {
        application.start();
        isWorking.await();
        loader.undeploy(application);
      } else {
        final var rival = client.campaign(name, "rival");
        application.start();
        await("the application is a standby", () -> client.describe(name).waiters() == 1);
        loader.undeploy(application);
        application.join();
        rival.close();
      }
      await("the election is vacant", () -> client.leader(name).isEmpty());
    }
  }
}

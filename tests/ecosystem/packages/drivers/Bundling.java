import holdfast.Client;
import holdfast.LeaderWork;
import holdfast.LockOptions;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;

/** An application of StoppingContainer. It leads until it is interrupted, and closes nothing. */
public final class Bundling extends Thread {
  private final String method;
  private final CountDownLatch isWorking;

  /** The method is "lead" or "register", and is also the election's name. */
  public Bundling(String method, CountDownLatch isWorking) {
    this.method = method;
    this.isWorking = isWorking;
  }

  @Override
  public void run() {
    var options = LockOptions.defaults().withTtl(Duration.ofSeconds(5));
    LeaderWork work = grant -> {
      isWorking.countDown();
      Thread.sleep(Long.MAX_VALUE);
    };
    try {
      if (method.equals("lead")) {
        Client.connect().lead(method, "value", options, work);
      } else {
        Client.connect().register(method, "value", options, work);
      }
    } catch (Exception ended) {
      ended.printStackTrace();
    }
  }
}

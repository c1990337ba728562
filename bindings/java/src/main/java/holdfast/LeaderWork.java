package holdfast;

/** What the leader of an election does during one term. Client.lead() runs it. */
@FunctionalInterface
public interface LeaderWork {
  /**
   * Works until this thread is interrupted. The leader resigns when this method returns, so it must
   * first join whatever it has started.
   */
  void run(Grant grant) throws Exception;
}

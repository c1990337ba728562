package holdfast;

/** What the leader of an election does during one term. Client.lead() runs it. */
@FunctionalInterface
public interface LeaderWork {
  /**
   * Works until {@link Grant#shouldStop} is true. This thread is then interrupted too, but any
   * {@code catch} can consume an interrupt. The leader resigns when this method returns, so it must
   * first join whatever it has started.
   */
  void run(Grant grant) throws Exception;
}

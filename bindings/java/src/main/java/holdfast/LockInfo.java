package holdfast;

import java.util.List;

/** A lock's holders and number of waiters at the time of the read. A free lock has no holders. */
public record LockInfo(List<Holder> holders, int waiters) {
  /** One holder of the lock. The reason is empty if the holder gave none. */
  public record Holder(long token, Owner owner, String reason) {}

  /** A holder's process. Only the name is verified: an authenticated identity, or empty. */
  public record Owner(String host, long pid, String program, String user, String name) {}

  static LockInfo of(Answer lock) {
    return new LockInfo(lock.objects("holders").stream().map(LockInfo::holderOf).toList(),
        (int) lock.number("waiterCount"));
  }

  private static Holder holderOf(Answer hold) {
    Answer said = hold.object("owner");
    var owner = new Owner(said.text("host"), said.number("pid"), said.text("program"),
        said.text("user"), said.text("name"));
    return new Holder(Long.parseUnsignedLong(hold.text("token")), owner, said.text("reason"));
  }
}

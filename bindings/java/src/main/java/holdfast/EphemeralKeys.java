package holdfast;

import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * The keys that a grant's puts attach to its lease. A write counts from when it is sent, because it
 * may take effect although no response arrives. Its methods run on the loop.
 */
final class EphemeralKeys {
  /** Set before the first write of a registration. Its key stays ephemeral even after a delete. */
  volatile Registration registration;

  private final Set<String> published = new HashSet<>();
  private boolean hasPublished;

  boolean has(String key) {
    return published.contains(key) || registration != null && registration.key.equals(key);
  }

  /** True once the grant has sent a publish, even if the key was then deleted or rejected. */
  boolean hasPublished() {
    return hasPublished;
  }

  /** Records a transaction, and returns the action to run if the cell rejects it. */
  Runnable noteSending(Commit commit) {
    List<String> added = commit.published.stream().filter(key -> !published.contains(key)).toList();
    hasPublished |= published.addAll(added);
    if (registration == null) {
      return () -> forget(added);
    }
    byte[] before = registration.value;
    commit.puts.stream().filter(put -> put.key().equals(registration.key))
        .forEach(put -> registration.value = put.value());
    return () -> {
      forget(added);
      registration.value = before;
    };
  }

  void forget(List<String> keys) {
    keys.forEach(published::remove);
  }
}

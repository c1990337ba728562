package holdfast;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Tracks which thread owns each name, for the {@link DistributedLock} objects that share this
 * table. It has an entry only while a thread holds or awaits the name.
 */
final class LocalLocks {
  private final Map<String, Entry> entries = new HashMap<>();

  static final class Entry {
    // Its owner is the one thread that holds the cell's lock or waits for it.
    final ReentrantLock mutex = new ReentrantLock(true);
    final LostLockWatch watch = new LostLockWatch();
    Grant grant; // guarded by mutex
    private int references; // guarded by the table
  }

  /**
   * Returns the name's entry, which stays in the table until a matching {@link #release}.
   */
  synchronized Entry retain(String name) {
    Entry entry = entries.computeIfAbsent(name, unused -> new Entry());
    entry.references++;
    return entry;
  }

  synchronized void release(String name) {
    if (--entries.get(name).references == 0) {
      entries.remove(name);
    }
  }

  synchronized Entry owned(String name) {
    Entry entry = entries.get(name);
    return entry != null && entry.mutex.isHeldByCurrentThread() ? entry : null;
  }
}

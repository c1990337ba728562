package holdfast;

import java.util.List;
import java.util.SortedMap;
import java.util.TreeMap;

/**
 * A copy of the keys under a prefix. Its methods run on the caller's thread, one at a time.
 *
 * <p>Each operation of a transaction has its own revision, and a page of events can end between two
 * of them. The copy is therefore consistent only at a revision that a node has reported as its
 * newest.
 */
final class Mirror {
  // What a key or an event costs in a page, beyond its name and value.
  private static final int ITEM_BYTES = 100;

  private final String prefix;
  private final KeyReads.Reader reader;
  private final SortedMap<String, KeyValue> keys = new TreeMap<>(Mirror::compareAsUtf8);
  private long cursor; // the keys reflect all events up to this revision

  Mirror(String prefix, KeyReads.Reader reader) {
    this.prefix = prefix;
    this.reader = reader;
  }

  /** Returns an unmodifiable snapshot, sorted by name. */
  List<KeyValue> keys() {
    return List.copyOf(keys.values());
  }

  long cursor() {
    return cursor;
  }

  /**
   * Replaces the copy. The pages show different moments, so it then replays the events between the
   * first and the last.
   */
  void load() throws HoldfastException, InterruptedException {
    checkPrefix();
    keys.clear();
    Answer page = reader.read(KeyReads.page(prefix, ""));
    cursor = page.revision("revision");
    String last = add(page);
    while (page.flag("more")) {
      page = reader.read(KeyReads.page(prefix, last));
      last = add(page);
    }
    replayUpTo(page.revision("revision"));
  }

  /**
   * Continues from a page of events that is not the last one, until the copy is consistent. It
   * returns false instead once the events have cost more than a listing would, or a slow observer
   * would fall further behind each time.
   */
  boolean catchUp(Answer first) throws HoldfastException, InterruptedException {
    // Stop at a fixed revision, because under constant writes there may always be more events.
    long newest = reader.read(KeyReads.newest(prefix)).revision("revision");
    long budget = keys.values().stream().mapToLong(key -> ITEM_BYTES + key.size()).sum();
    for (Answer page = first; ; page = reader.read(KeyReads.backlog(prefix, cursor))) {
      apply(page, newest);
      if (cursor >= newest) {
        checkPrefix();
        return true;
      }
      for (Answer event : page.objects("items")) {
        budget -= ITEM_BYTES + event.text("name").length() + event.text("value").length()
            + event.text("valueBase64").length();
      }
      if (budget < 0) {
        return false;
      }
    }
  }

  /**
   * Fails for an invalid prefix, and for one that the caller may not read. Listings and polls would
   * just be empty.
   */
  void checkPrefix() throws HoldfastException, InterruptedException {
    KeyReads.get(reader, prefix.isEmpty() || prefix.endsWith("/") ? prefix + "*" : prefix);
  }

  /** Applies a page's events up to the revision. Locks have events under the same prefix. */
  void apply(Answer page, long revision) {
    for (Answer event : page.objects("items")) {
      if (event.revision("revision") > revision) {
        break;
      }
      if (event.text("type").equals("put")) {
        keys.put(event.text("name"), KeyReads.keyInEvent(event));
      } else if (event.text("type").equals("delete")) {
        keys.remove(event.text("name"));
      }
    }
    cursor = Math.min(page.revision("upto"), revision);
  }

  /** Also checks the prefix, because a lost right would have hidden keys and events. */
  private void replayUpTo(long revision) throws HoldfastException, InterruptedException {
    while (cursor < revision) {
      apply(reader.read(KeyReads.backlog(prefix, cursor)), revision);
    }
    checkPrefix();
  }

  /** Adds a page of keys, and returns the last one's name. */
  private String add(Answer page) {
    String last = "";
    for (Answer item : page.objects("items")) {
      KeyValue key = KeyReads.keyIn(item);
      last = key.key();
      keys.put(last, key);
    }
    return last;
  }

  /** The cell's order. String.compareTo() would put surrogate pairs before U+E000 to U+FFFF. */
  private static int compareAsUtf8(String one, String other) {
    int shared = Math.min(one.length(), other.length());
    for (int i = 0; i < shared; i++) {
      if (one.charAt(i) != other.charAt(i)) {
        return Integer.compare(one.codePointAt(i), other.codePointAt(i));
      }
    }
    return Integer.compare(one.length(), other.length());
  }
}

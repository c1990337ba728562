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
  private static final String RULES_CHANGED = "rulesChanged"; // callers never see this code

  private final String prefix;
  private final KeyReads.Reader reader;
  private final SortedMap<String, KeyValue> keys = new TreeMap<>(Mirror::compareAsUtf8);
  private long cursor; // the keys reflect all events up to this revision
  private String rulesVersion = ""; // of the pages since the listing began; empty if unknown

  Mirror(String prefix, KeyReads.Reader reader) {
    this.prefix = prefix;
    this.reader = reader;
  }

  /** True if the mirror must be loaded again, because events can't bring it up to date. */
  static boolean isOutdated(HoldfastException error) {
    return HoldfastException.hasCode(error, "compacted", RULES_CHANGED);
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
    rulesVersion = "";
    keys.clear();
    Answer page = read(KeyReads.page(prefix, ""));
    cursor = page.revision("revision");
    String last = add(page);
    while (page.flag("more")) {
      page = read(KeyReads.page(prefix, last));
      last = add(page);
    }
    long newest = page.revision("revision");
    while (cursor < newest) {
      apply(read(KeyReads.backlog(prefix, cursor)), newest);
    }
  }

  /**
   * Continues from a page of events that is not the last one, until the copy is consistent. It
   * returns false instead once the events have cost more than a listing would, or a slow observer
   * would fall further behind each time.
   */
  boolean catchUp(Answer first) throws HoldfastException, InterruptedException {
    // Stop at a fixed revision, because under constant writes there may always be more events.
    long newest = read(KeyReads.newest(prefix)).revision("revision");
    long budget = keys.values().stream().mapToLong(key -> ITEM_BYTES + key.size()).sum();
    for (Answer page = first; ; page = read(KeyReads.backlog(prefix, cursor))) {
      apply(page, newest);
      if (cursor >= newest) {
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

  /** Fails if the access rules have changed, since they decide what a page shows. */
  void checkRules(Answer page) throws HoldfastException {
    // During an upgrade, a follower forwards polls to a leader of 0.9.0, which sends no version.
    String version = page.text("rulesVersion");
    if (rulesVersion.isEmpty()) {
      rulesVersion = version;
    } else if (!version.isEmpty() && !version.equals(rulesVersion)) {
      throw new HoldfastException(RULES_CHANGED, "the access rules have changed", null);
    }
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

  private Answer read(Request request) throws HoldfastException, InterruptedException {
    Answer page = reader.read(request);
    checkRules(page);
    return page;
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

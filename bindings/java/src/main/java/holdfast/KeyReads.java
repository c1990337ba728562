package holdfast;

import static holdfast.HoldfastException.hasCode;

import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;

/** The requests that read keys and their events, and the decoding of the responses. */
final class KeyReads {
  /** Sends a read and waits for the response. It throws the cell's rejection. */
  interface Reader {
    Answer read(Request request) throws HoldfastException, InterruptedException;
  }

  private KeyReads() {}

  static Optional<KeyValue> get(Reader reader, String key)
      throws HoldfastException, InterruptedException {
    Request request = request("/v1/key?name=" + encoded(key), Map.of(),
        found -> found.text("key").equals(key) && hasNumber(found, "revision"));
    try {
      return Optional.of(keyIn(reader.read(request)));
    } catch (HoldfastException error) {
      if (hasCode(error, "notFound")) {
        return Optional.empty();
      }
      throw error;
    }
  }

  /** Lists the keys that follow the name `after`, which is empty for the first page. */
  static Request page(String prefix, String after) throws HoldfastException {
    return request("/v1/keys?prefix=" + encoded(prefix) + "&after=" + encoded(after), Map.of(),
        page -> isPage(page, "revision") && !(page.flag("more") && page.list("items").isEmpty()));
  }

  /** Lists one key, only to get the cell's newest revision. */
  static Request newest(String prefix) throws HoldfastException {
    return request("/v1/keys?limit=1&prefix=" + encoded(prefix), Map.of(),
        page -> isPage(page, "revision"));
  }

  static Request poll(String prefix, long cursor) throws HoldfastException {
    return events(prefix, cursor, Map.of("waitMs", ObserverReads.LONG_POLL_MS), cursor);
  }

  /** Reads the next events, when the cell is known to have revisions above the cursor. */
  static Request backlog(String prefix, long cursor) throws HoldfastException {
    return events(prefix, cursor, Map.of(), cursor + 1);
  }

  static KeyValue keyIn(Answer key) {
    byte[] value = bytesOf(key.text("value"), key.object("value").text("base64"));
    return new KeyValue(key.text("key"), value, key.revision("revision"));
  }

  static KeyValue keyInEvent(Answer put) {
    byte[] value = bytesOf(put.text("value"), put.text("valueBase64"));
    return new KeyValue(put.text("name"), value, put.revision("revision"));
  }

  private static Request events(String prefix, long cursor, Map<String, ?> fields, long leastUpto)
      throws HoldfastException {
    return request("/v1/events?prefix=" + encoded(prefix) + "&after=" + cursor, fields,
        page -> isPage(page, "upto") && page.revision("upto") >= leastUpto);
  }

  private static byte[] bytesOf(String text, String base64) {
    return base64.isEmpty()
        ? text.getBytes(StandardCharsets.UTF_8) : Base64.getDecoder().decode(base64);
  }

  /** Returns a read that rejects an incomplete response. */
  private static Request request(String path, Map<String, ?> fields, Predicate<Answer> isComplete) {
    var request = new Request("GET", path, fields, LockOptions.USUAL_TTL_MS);
    request.check = answer -> answer.error() != null || isComplete.test(answer)
        ? null : "the response doesn't describe the requested keys";
    return request;
  }

  private static boolean isPage(Answer page, String revision) {
    return page.fields().get("items") instanceof List && hasNumber(page, revision);
  }

  private static boolean hasNumber(Answer answer, String name) {
    return answer.text(name).matches("\\d+");
  }

  private static String encoded(String name) throws HoldfastException {
    KeyLimits.checkName(name);
    return Reads.encoded(name);
  }
}

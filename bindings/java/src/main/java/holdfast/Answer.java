package holdfast;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import javax.net.ssl.SSLContext;

/**
 * A parsed response, to a request that was sent at sentMs. The origin is the ID of the responding
 * node's cell, or empty if that is unknown. The TLS files are those of its stream.
 */
record Answer(Map<?, ?> fields, long sentMs, String origin, SSLContext files) {
  /** The cell's own rejections. With another status, a code is not final. */
  private static final Map<Integer, List<String>> FINAL_CODES = Map.ofEntries(
      Map.entry(400, List.of("invalidArgument")),
      Map.entry(403, List.of("permissionDenied", "unauthenticated")),
      Map.entry(404, List.of("notFound")),
      Map.entry(409,
          List.of("wouldBlock", "lockDelay", "deadlock", "notHeld", "cancelled", "conflict")),
      Map.entry(410, List.of("leaseNotFound", "compacted")),
      Map.entry(413, List.of("tooLarge")),
      Map.entry(421, List.of("unknownHost")),
      Map.entry(423, List.of("queued")),
      Map.entry(429, List.of("resourceExhausted")),
      Map.entry(500, List.of("internal")),
      Map.entry(501, List.of("unsupported")));

  static final Answer EMPTY = new Answer(Map.of(), 0, "", null);

  record Hold(String lock, String token, List<Integer> permitNumbers) {}

  /** The failure of an attempt or a dial that received a response, but not a usable one. */
  static class Unusable extends IOException {
    private static final long serialVersionUID = 1;

    /** True if it is a node's own error, which shows that the node's cell exists. */
    final boolean isFromNode;

    Unusable(String message, boolean isFromNode) {
      super(message);
      this.isFromNode = isFromNode;
    }
  }

  /** The failure of a stream that has reached a node of another cell. */
  static final class Foreign extends Unusable {
    private static final long serialVersionUID = 1;

    /** That cell's ID if it is an older or newer copy of the client's own, or else empty. */
    final String copy;

    /** True if the copy is known to be newer than the client's own cell. */
    final boolean isRestored;

    Foreign(String message, String copy, boolean isRestored) {
      super(message, false);
      this.copy = copy;
      this.isRestored = isRestored;
    }
  }

  /** The result has no fields if the text is not a JSON object. */
  static Answer parse(String text) {
    return new Answer(Json.readObject(text), 0, "", null);
  }

  /** True if a node has either executed the request or definitely rejected it. */
  boolean isFinal(Request request, int status) {
    if (fields.containsKey("error")) {
      return isFinalError(status);
    }
    return request.method.equals("DELETE") ? status == 204
        : status / 100 == 2 && (renews() || request.isRead() || request.isRenewal);
  }

  boolean isFinalError(int status) {
    return FINAL_CODES.getOrDefault(status, List.of()).contains(object("error").text("code"));
  }

  /** Describes a response that isn't final, by a node's error or else the start of the body. */
  Unusable asFailure(int status, String body) {
    boolean isFromNode = !object("error").text("code").isEmpty();
    String text = isFromNode ? error().getMessage() : Messages.excerpt(body);
    return new Unusable("HTTP " + status + ": " + text, isFromNode);
  }

  HoldfastException error() {
    if (fields.get("error") instanceof Map<?, ?> error) {
      String code = String.valueOf(error.get("code"));
      return new HoldfastException(code, Messages.ofNode(code + ": " + error.get("message")), null);
    }
    return null;
  }

  boolean renews() {
    return number("validForMs") > 0;
  }

  /** True if the lease was renewed or is gone. After other rejections, a retry may succeed. */
  boolean settlesRenewal() {
    return error() == null ? renews() : error().code.equals("leaseNotFound");
  }

  long deadlineMs() {
    return sentMs + number("validForMs");
  }

  static String cellOfSession(String session) {
    return session.split("-")[0];
  }

  String text(String name) {
    return fields.get(name) instanceof String text ? text : "";
  }

  long number(String name) {
    return fields.get(name) instanceof Double number ? number.longValue() : 0;
  }

  /** A revision is a string, because a JSON number isn't exact above 2^53. */
  long revision(String name) {
    return Long.parseLong(text(name));
  }

  boolean flag(String name) {
    return Boolean.TRUE.equals(fields.get(name));
  }

  List<?> list(String name) {
    return fields.get(name) instanceof List<?> list ? list : List.of();
  }

  Answer object(String name) {
    return part(fields.get(name));
  }

  List<Answer> objects(String name) {
    return list(name).stream().map(this::part).toList();
  }

  List<Hold> holds(String name) {
    return objects(name).stream()
        .map(hold -> new Hold(hold.text("lock"), hold.text("token"),
            hold.list("permitNumbers").stream().map(n -> ((Double) n).intValue()).toList()))
        .toList();
  }

  private Answer part(Object value) {
    Map<?, ?> object = value instanceof Map<?, ?> map ? map : Map.of();
    return new Answer(object, sentMs, origin, files);
  }
}

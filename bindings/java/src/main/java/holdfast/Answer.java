package holdfast;

import java.io.IOException;
import java.util.List;
import java.util.Map;

/** An answer of the cell. It was asked for at sentMs. */
record Answer(Map<?, ?> fields, long sentMs) {
  /** The cell's own refusals. A gateway may send the same statuses with other bodies. */
  private static final Map<Integer, List<String>> FINAL_CODES = Map.ofEntries(
      Map.entry(400, List.of("invalidArgument")),
      Map.entry(403, List.of("permissionDenied", "unauthenticated")),
      Map.entry(404, List.of("notFound")),
      Map.entry(409,
          List.of("wouldBlock", "lockDelay", "deadlock", "notHeld", "cancelled", "conflict")),
      Map.entry(410, List.of("leaseNotFound")),
      Map.entry(413, List.of("tooLarge")),
      Map.entry(421, List.of("unknownHost")),
      Map.entry(423, List.of("queued")),
      Map.entry(429, List.of("resourceExhausted")),
      Map.entry(500, List.of("internal")),
      Map.entry(501, List.of("unsupported")));

  record Hold(String lock, String token, List<Integer> permitNumbers) {}

  /** The failure of a try that has reached an HTTP server. */
  static final class Unusable extends IOException {
    private static final long serialVersionUID = 1;

    Unusable(String message) {
      super(message);
    }
  }

  /** Throws unless the text is the word of the session's own cell, and settles the request. */
  static Answer read(String method, int status, String text, long sentMs) throws Unusable {
    var answer = new Answer(Json.readObject(text), sentMs);
    HoldfastException error = answer.error();
    boolean counts;
    if (error != null) {
      counts = FINAL_CODES.getOrDefault(status, List.of()).contains(error.code)
          && !error.getMessage().contains(": the session belongs to cell ");
    } else if (method.equals("DELETE")) {
      counts = status == 204;
    } else {
      counts = status / 100 == 2 && (answer.number("validForMs") > 0 || method.equals("GET"));
    }
    if (counts) {
      return answer;
    }
    String start = text.substring(0, Math.min(text.length(), 300));
    throw new Unusable("HTTP " + status + ": " + start.replaceAll("[^ -~]+", " ").trim());
  }

  /** Null if there is none. */
  HoldfastException error() {
    if (fields.get("error") instanceof Map<?, ?> error) {
      String code = String.valueOf(error.get("code"));
      return new HoldfastException(code, code + ": " + error.get("message"), null);
    }
    return null;
  }

  long deadlineMs() {
    return sentMs + number("validForMs");
  }

  String cellId() {
    return text("session").split("-")[0];
  }

  String text(String name) {
    return fields.get(name) instanceof String text ? text : "";
  }

  long number(String name) {
    return fields.get(name) instanceof Double number ? number.longValue() : 0;
  }

  List<?> list(String name) {
    return fields.get(name) instanceof List<?> list ? list : List.of();
  }

  List<Hold> holds(String name) {
    return list(name).stream()
        .map(each -> new Answer((Map<?, ?>) each, sentMs))
        .map(hold -> new Hold(hold.text("lock"), hold.text("token"),
            hold.list("permitNumbers").stream().map(n -> ((Double) n).intValue()).toList()))
        .toList();
  }
}

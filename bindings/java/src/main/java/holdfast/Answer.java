package holdfast;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/**
 * A parsed response, to a request that was sent at sentMs. The origin is the ID of the responding
 * node's cell, or empty if that is unknown. A hinted response came from the leader hint instead of
 * the preferred address.
 */
record Answer(Map<?, ?> fields, long sentMs, String origin, boolean isHinted) {
  /** A node's error message for another cell's session starts with this protocol-defined text. */
  private static final String FOREIGN_SESSION_PREFIX = "the session belongs to cell ";

  /** The cell's own rejections. The code must match too, as a proxy may send the same status. */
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

  static final Answer EMPTY = new Answer(Map.of(), 0, "");

  record Hold(String lock, String token, List<Integer> permitNumbers) {}

  /** The failure of an attempt that received an HTTP response, but not a usable one. */
  static class Unusable extends IOException {
    private static final long serialVersionUID = 1;

    /** The HTTP status, or 0 if the response shows that a node supports the request's route. */
    final int status;

    /** True if a node has reported that its cell can't serve the request now. */
    final boolean isOutage;

    Unusable(String message) {
      this(message, 0, false);
    }

    Unusable(String message, int status, boolean isOutage) {
      super(message);
      this.status = status;
      this.isOutage = isOutage;
    }
  }

  /** The failure of an attempt that has reached a node of another cell. */
  static final class Foreign extends Unusable {
    private static final long serialVersionUID = 1;

    /** That cell's ID if it is an older or newer copy of the client's own, or else empty. */
    final String copy;

    /** True if the copy is known to be newer than the client's own cell. */
    final boolean isRestored;

    Foreign(String message) {
      this(message, "", false);
    }

    Foreign(String message, String copy, boolean isRestored) {
      super(message);
      this.copy = copy;
      this.isRestored = isRestored;
    }
  }

  Answer(Map<?, ?> fields, long sentMs, String origin) {
    this(fields, sentMs, origin, false);
  }

  Answer asHinted() {
    return new Answer(fields, sentMs, origin, true);
  }

  /** Throws unless a response with these fields is a final result from the client's own cell. */
  static Answer read(Request request, Transport.Response response, Map<?, ?> fields, long sentMs)
      throws Unusable {
    var answer = new Answer(fields, sentMs, response.cell());
    return answer.accept(request, response.status(), response::body);
  }

  /** Reads this result of a batch as if it were the response to the single request. */
  Answer readResult(Request request) throws Unusable {
    Answer body = object("body");
    return body.accept(request, (int) number("status"), () -> Json.write(body.fields));
  }

  private Answer accept(Request request, int status, Supplier<String> text) throws Unusable {
    requireOwnCell(request, () -> summaryOf(status, text.get()));
    HoldfastException error = error();
    boolean counts;
    if (error != null) {
      counts = FINAL_CODES.getOrDefault(status, List.of()).contains(error.code);
    } else if (request.method.equals("DELETE")) {
      counts = status == 204;
    } else if (request.body.get("sessions") instanceof List<?> sessions) {
      counts = status == 200 && list("results").size() == sessions.size();
    } else if (request.body.get("changes") instanceof List<?> changes) {
      counts = status == 200 && list("results").size() == changes.size();
    } else {
      counts = status / 100 == 2 && (renews() || request.method.equals("GET"));
    }
    if (counts) {
      return this;
    }
    boolean isOutage = HoldfastException.hasCode(error, "unavailable", "resourceExhausted");
    throw new Unusable(summaryOf(status, text.get()), isOutage ? 0 : status, isOutage);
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
    return error() == null ? renews() : error().code.equals("leaseNotFound") && !isOfAnotherCell();
  }

  long deadlineMs() {
    return sentMs + number("validForMs");
  }

  String cellId() {
    return cellOfSession(text("session"));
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
    return new Answer(value instanceof Map<?, ?> object ? object : Map.of(), sentMs, origin);
  }

  private void requireOwnCell(Request request, Supplier<String> summary) throws Foreign {
    for (String shown : List.of(origin, cellId(), text("cell"))) {
      Foreign flaw = shown.isEmpty() ? null : request.checkCell.apply(shown);
      if (flaw != null) {
        throw flaw;
      }
    }
    List<String> owners = request.cellsOfSessions();
    List<Answer> results = list("results").isEmpty() ? List.of(this) : objects("results");
    if (!owners.isEmpty() && (origin.isEmpty()
        ? results.stream().allMatch(Answer::isOfAnotherCell) : !owners.contains(origin))) {
      if (Survey.areCopies(owners.get(0), origin)) {
        throw Survey.notOwnCell(owners.get(0), origin);
      }
      HoldfastException first = results.get(0) == this ? null : results.get(0).error();
      throw new Foreign(first == null ? summary.get() : first.getMessage());
    }
  }

  /** Detects another cell by its error message, for responses without a Holdfast-Cell header. */
  private boolean isOfAnotherCell() {
    return object("error").text("message").startsWith(FOREIGN_SESSION_PREFIX);
  }

  /** Quotes a node's error, or else the start of the body. */
  private String summaryOf(int status, String body) {
    if (!object("error").text("code").isEmpty() && !object("error").text("message").isEmpty()) {
      return "HTTP " + status + ": " + error().getMessage();
    }
    String start = body.substring(0, Math.min(body.length(), 300));
    return "HTTP " + status + ": " + start.replaceAll("[^ -~]+", " ").trim();
  }
}

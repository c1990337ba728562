package holdfast;

import holdfast.Endpoint.Target;
import java.util.ArrayList;
import java.util.List;

/**
 * Records how each address has failed since the cell's last usable response, for messages. Only the
 * loop changes it, but any thread may describe it.
 */
final class Outage {
  static final String NO_RESPONSE = "no response";

  /**
   * The error is the latest one, or empty if the address has only been unresponsive. The address is
   * silent if it has been unresponsive since that error.
   */
  private record Failure(Target target, String error, boolean isSilent) {
    String text() {
      if (error.isEmpty()) {
        return NO_RESPONSE;
      }
      String prefix = target + ": ";
      String text = error.startsWith(prefix) ? error.substring(prefix.length()) : error;
      return isSilent && !text.equals(NO_RESPONSE)
          ? NO_RESPONSE + " (earlier: " + text + ")" : text;
    }
  }

  /** The last attempt's error, or null. */
  volatile Throwable lastFailure;

  private final List<Endpoint> endpoints;
  private volatile List<Failure> failures = List.of(); // replaced, and never modified

  Outage(List<Endpoint> endpoints) {
    this.endpoints = endpoints;
  }

  void clear() {
    failures = List.of();
    lastFailure = null;
  }

  void noteFailure(Target target, Throwable error) {
    noteError(target, error);
    // Keep an earlier error about another cell, which tells the user more than a later failure.
    if (error instanceof Answer.Foreign || !(lastFailure instanceof Answer.Foreign)) {
      lastFailure = error;
    }
  }

  void noteError(Target target, Throwable error) {
    note(new Failure(target, HoldfastException.describe(error), false));
  }

  void noteSilence(Target target) {
    String earlier = failures.stream().filter(each -> each.target.equals(target))
        .map(Failure::error).findFirst().orElse("");
    note(new Failure(target, earlier, true));
  }

  String describe() {
    return describe(lastFailure);
  }

  /**
   * Lists each endpoint's failure, after the cause unless that is one of them. The cause may be
   * null. The result is empty if nothing has failed.
   */
  String describe(Throwable cause) {
    List<Failure> all = failures;
    var parts = new ArrayList<String>();
    if (cause != null) {
      String text = HoldfastException.describe(cause);
      if (all.stream().noneMatch(each -> each.error.equals(text))) {
        parts.add(text);
      }
    }
    if (!all.isEmpty()) {
      endpoints.forEach(endpoint -> parts.addAll(describeEndpoint(endpoint, all)));
    }
    return Messages.printable(String.join("; ", parts));
  }

  HoldfastException unavailable() {
    return explain(HoldfastException.UNAVAILABLE, lastFailure);
  }

  /** Returns an exception with the code unavailable, whose message has each endpoint's failure. */
  HoldfastException explain(String summary, Throwable cause) {
    return new HoldfastException("unavailable", summary, describe(cause), cause);
  }

  private static List<String> describeEndpoint(Endpoint endpoint, List<Failure> all) {
    List<Failure> own = all.stream().filter(each -> each.target.endpoint() == endpoint).toList();
    if (own.size() <= 1) {
      return List.of(endpoint.name() + ": " + (own.isEmpty() ? "not reached" : own.get(0).text()));
    }
    return own.stream()
        .map(each -> endpoint.name() + " (" + each.target.address() + "): " + each.text()).toList();
  }

  /** Also forgets the endpoint's addresses that have been removed from DNS. */
  private void note(Failure latest) {
    Endpoint endpoint = latest.target.endpoint();
    var kept = new ArrayList<>(failures);
    kept.removeIf(old -> old.target.equals(latest.target)
        || old.target.endpoint() == endpoint && !endpoint.targets.contains(old.target));
    kept.add(latest);
    failures = kept;
  }
}

package holdfast;

import holdfast.Answer.Hold;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;

/** A validated copy of a transaction. The caller's thread encodes it, and the loop sends it. */
final class Commit {
  private static final int LARGE_BYTES = 16 << 10; // of values

  record Put(String key, byte[] value, Json.Encoded json) {}

  final List<Put> puts = new ArrayList<>(); // including the published keys
  final List<String> published;
  final List<String> deletes;
  private final List<List<String>> compares = new ArrayList<>();
  private int valueBytes;

  /** The cell applies the transaction only while it has each of the guards. */
  Commit(Txn txn, List<Hold> guards) throws HoldfastException {
    published = List.copyOf(txn.publishes.keySet());
    if (!published.isEmpty() && guards.isEmpty()) {
      throw new HoldfastException("invalidArgument",
          "only a grant's transaction can publish: use Grant.keys()", null);
    }
    var writes = new ArrayList<>(txn.puts.entrySet());
    writes.addAll(txn.publishes.entrySet());
    KeyLimits.checkOperations(
        guards.size() + txn.conditions.size() + writes.size() + txn.deletes.size());
    int bytes = 0;
    for (Hold hold : guards) {
      bytes += KeyLimits.checkName(hold.lock());
      compares.add(List.of("holds", hold.lock(), "==", hold.token()));
    }
    for (Txn.Condition condition : txn.conditions) {
      bytes += KeyLimits.checkName(condition.key());
      compares.add(List.of("revision", condition.key(), "==", revisionOf(condition)));
    }
    for (var put : writes) {
      byte[] value = put.getValue() instanceof String text
          ? KeyLimits.utf8("value", text) : (byte[]) put.getValue();
      KeyLimits.checkValue(value);
      bytes += KeyLimits.checkName(put.getKey()) + value.length;
      valueBytes += value.length;
      // Always base64: JSON's escapes could make a valid transaction too large for a request.
      String base64 = Base64.getEncoder().encodeToString(value);
      puts.add(new Put(put.getKey(), value, new Json.Encoded("{\"base64\":\"" + base64 + "\"}")));
    }
    deletes = List.copyOf(txn.deletes);
    for (String key : deletes) {
      bytes += KeyLimits.checkName(key);
    }
    KeyLimits.checkTxnBytes(bytes);
  }

  CompletableFuture<Answer> limitIfLarge(
      Cell cell, Scope scope, Supplier<CompletableFuture<Answer>> write) {
    return valueBytes > LARGE_BYTES ? cell.largeWrites.run(scope, write) : write.get();
  }

  boolean isEmpty() {
    return compares.isEmpty() && puts.isEmpty() && deletes.isEmpty();
  }

  /** Runs the write on the loop, and returns the revision of each key that it has put. */
  Map<String, Long> await(Function<Scope, CompletableFuture<Answer>> write, Scope... parents)
      throws HoldfastException, InterruptedException {
    if (Thread.interrupted()) {
      throw new InterruptedException();
    }
    Answer answer = Reads.await(write, parents);
    if (!answer.flag("succeeded")) {
      throw new HoldfastException("conflict", "a key doesn't have the required revision", null);
    }
    var revisions = new HashMap<String, Long>();
    for (Answer put : answer.objects("results").subList(0, puts.size())) {
      revisions.put(put.text("key"), put.revision("revision"));
    }
    return Map.copyOf(revisions);
  }

  /**
   * Sends the transaction with the session's next seq, until the cell responds or the scope ends.
   * The ephemeral keys are attached to the session's lease.
   */
  CompletableFuture<Answer> send(
      Session session, Predicate<String> isEphemeral, Scope scope, Consumer<Throwable> onFailure) {
    Lease lease = session.lease;
    var operations = new ArrayList<List<?>>();
    puts.forEach(put -> operations.add(isEphemeral.test(put.key)
        ? List.of("put", put.key, put.json, lease.number) : List.of("put", put.key, put.json)));
    deletes.forEach(key -> operations.add(List.of("delete", key)));
    var body = Map.of("seq", session.nextSeq(), "compare", compares, "then", operations);
    var request = new Request("POST", lease.path + "/txn", body, lease.terms.ttlMs());
    request.onFailure = onFailure;
    request.check = answer -> answer.error() != null || isComplete(answer)
        ? null : "the response doesn't describe the transaction";
    Set<String> known = Set.copyOf(lease.tokens);
    return lease.cell.ask(request, scope).thenApply(answer -> {
      // Other rejections don't list the lease's holds.
      if (answer.error() == null || HoldfastException.hasCode(answer.error(), "leaseNotFound")) {
        lease.learn(known, answer);
      }
      return answer;
    });
  }

  private boolean isComplete(Answer answer) {
    return answer.fields().get("succeeded") instanceof Boolean succeeded
        && answer.list("results").size() == (succeeded ? puts.size() + deletes.size() : 0);
  }

  /** Avoids a JSON number, because the revisions of a restored cell can exceed 2^53. */
  private static String revisionOf(Txn.Condition condition) throws HoldfastException {
    if (condition.revision() < 0) {
      throw new HoldfastException("invalidArgument", "the revision of "
          + Messages.quoted(condition.key()) + " is " + condition.revision()
          + ", and must be 0 (for a missing key) or positive", null);
    }
    return Long.toString(condition.revision());
  }
}

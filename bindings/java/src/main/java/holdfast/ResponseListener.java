package holdfast;

import java.util.function.IntPredicate;

/** Follows the arrival of one response, on an HTTP thread. onBytes may be null. */
record ResponseListener(IntPredicate closesAfter, Runnable onBytes) implements IntPredicate {
  /** Returns true to drop the body of a response with this status, and close its connection. */
  @Override
  public boolean test(int status) {
    return closesAfter.test(status);
  }
}

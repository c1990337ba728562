package holdfast;

/** The hold has ended without a release, so another program may have had the lock since. */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1;

  /** The cause. The loop and callers both read it, and getCause() is synchronized. */
  final transient Throwable reason;

  LockLostException(Throwable cause) {
    super("leaseLost", "the lock was lost", cause);
    reason = cause;
  }

  LockLostException(String lock, Throwable cause) {
    super("leaseLost", "lost lock " + Json.write(lock), cause);
    reason = cause;
  }
}

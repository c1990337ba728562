package holdfast;

/** The lock was lost before it was released, so another client may have acquired it since. */
public final class LockLostException extends HoldfastException {
  private static final long serialVersionUID = 1;

  /** A copy of the cause, because getCause() is synchronized and the loop must not block. */
  final transient Throwable reason;

  LockLostException(Throwable cause) {
    super("leaseLost", "the lock was lost", cause);
    reason = cause;
  }

  LockLostException(String lock, Throwable cause) {
    super("leaseLost", "lost lock " + Messages.quoted(lock), cause);
    reason = cause;
  }
}

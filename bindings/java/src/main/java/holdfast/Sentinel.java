package holdfast;

import java.io.IOException;

/**
 * An exception for a static field. It has no stack trace, which would keep the classes of the first
 * caller, and so their class loader, from being collected.
 */
final class Sentinel extends IOException {
  private static final long serialVersionUID = 1;

  Sentinel(String message) {
    super(message);
  }

  @Override
  public Throwable fillInStackTrace() {
    return this;
  }
}

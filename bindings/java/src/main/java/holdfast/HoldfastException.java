package holdfast;

import java.io.IOException;
import java.util.List;

/** A rejection by the cell, or a failure to reach it. The cause has the details, if known. */
public class HoldfastException extends IOException {
  private static final long serialVersionUID = 1;

  static final String UNAVAILABLE = "the cell is unavailable";

  /** The error code: leaseLost, unavailable, closed, or a code of the HTTP API. */
  public final String code;

  HoldfastException(String code, String message, Throwable cause) {
    this(code, message, cause == null ? "" : describe(cause), cause);
  }

  /** The details, which may be empty, replace the cause's message. */
  HoldfastException(String code, String message, String details, Throwable cause) {
    super(details.isEmpty() ? message : message + ": " + details, cause);
    this.code = code;
  }

  HoldfastException(HoldfastException original) {
    super(original.getMessage(), original.getCause());
    code = original.code;
  }

  static HoldfastException unavailable(Throwable cause) {
    return new HoldfastException("unavailable", UNAVAILABLE, cause);
  }

  static HoldfastException closed() {
    return new HoldfastException("closed", "the client is closed", null);
  }

  static boolean hasCode(Throwable error, String... codes) {
    return Loop.unwrap(error) instanceof HoldfastException e && List.of(codes).contains(e.code);
  }

  static String describe(Throwable error) {
    return error.getMessage() == null ? error.toString() : error.getMessage();
  }
}

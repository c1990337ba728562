// The package's one class of errors.

export class HoldfastError extends Error {
  /** @param {{code: string, message: string, cause?: unknown}} fields */
  constructor({ code, message, cause }) {
    if (cause instanceof Error) super(`${message}: ${cause.message}`, { cause });
    else super(message);
    this.name = "HoldfastError";
    this.code = code;
  }
}

/**
 * @param {string} message
 * @param {unknown} [cause]
 */
export const invalid = (message, cause) =>
  new HoldfastError({ code: "invalidArgument", message, cause });

/** @param {unknown} cause */
export const lost = (cause) =>
  new HoldfastError({ code: "leaseLost", message: "the lock was lost", cause });

/** @param {unknown} cause */
export const unavailable = (cause) =>
  new HoldfastError({ code: "unavailable", message: "the cell is unavailable", cause });

export const closed = () => new HoldfastError({ code: "closed", message: "the client is closed" });

/**
 * @param {unknown} error
 * @param {...string} codes
 */
export const hasCode = (error, ...codes) =>
  error instanceof HoldfastError && codes.includes(error.code);

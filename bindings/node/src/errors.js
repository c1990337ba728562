// HoldfastError, and helpers that create and test it.
"use strict";

const { quoted } = require("./message.js");

/**
 * Avoids `instanceof`, which fails under Jest for Node's own errors: they come from another realm.
 * @param {unknown} value
 * @returns {value is Error}
 */
const isError = (value) => typeof Object(value).message === "string";

class HoldfastError extends Error {
  /** @param {{code: string, message: string, cause?: unknown}} fields */
  constructor({ code, message, cause }) {
    if (isError(cause)) super(`${message}: ${cause.message}`, { cause });
    else super(message);
    this.name = "HoldfastError";
    this.code = code;
  }
}

/**
 * @param {string} message
 * @param {unknown} [cause]
 */
const invalid = (message, cause) =>
  new HoldfastError({ code: "invalidArgument", message, cause });

/** @param {unknown} cause */
const lost = (cause) =>
  new HoldfastError({ code: "leaseLost", message: "the lock was lost", cause });

/**
 * @param {Error | undefined} cause
 * @param {string} [details] replaces the cause's message
 */
function unavailable(cause, details) {
  const [code, message] = ["unavailable", "the cell is unavailable"];
  if (!details) return new HoldfastError({ code, message, cause });
  const error = new HoldfastError({ code, message: `${message}: ${details}` });
  // The constructor would append the cause's message. This is the property that Error creates.
  const property = { value: cause, writable: true, configurable: true };
  return cause ? Object.defineProperty(error, "cause", property) : error;
}

const closed = () => new HoldfastError({ code: "closed", message: "the client is closed" });

/**
 * @param {unknown} error
 * @param {...string} codes
 */
const hasCode = (error, ...codes) =>
  error instanceof HoldfastError && codes.includes(error.code);

/** @type {WeakSet<object>} the reasons of signals that timed out while the cell didn't respond */
const requestTimeouts = new WeakSet();

/**
 * Remembers the reason with which the program's signal aborted a request. The request must reject
 * with that same object, so it can't be wrapped.
 * @param {any} reason
 */
function noteUnanswered(reason) {
  if (Object(reason).name === "TimeoutError") requestTimeouts.add(reason);
}

/** @param {any} error */
const isRequestTimeout = (error) => requestTimeouts.has(error);

/**
 * @param {string} message
 * @param {Error} error
 */
function rewordLoss(message, error) {
  if (!hasCode(error, "leaseLost")) return error;
  return new HoldfastError({ code: "leaseLost", message, cause: error.cause });
}

/**
 * Adds the lock's name to a loss, and returns any other error unchanged.
 * @param {string} lock
 * @param {Error} error
 */
const nameLoss = (lock, error) => rewordLoss(`lost lock ${quoted(lock)}`, error);

/**
 * Rewords a `leaseLost` error for a session that was lost while it acquired the lock.
 * @param {string} lock
 * @param {Error} error
 */
const nameFailedAcquire = (lock, error) =>
  rewordLoss(`can't acquire lock ${quoted(lock)} because the session was lost`, error);

module.exports = {
  HoldfastError, closed, hasCode, invalid, isRequestTimeout, lost, nameFailedAcquire, nameLoss,
  noteUnanswered, unavailable,
};

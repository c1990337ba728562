// The client's warnings. They are rate-limited, because one outage may lose thousands of locks.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { now } = require("./clock.js");
const { printable, quoted } = require("./message.js");

const WINDOW_MS = 10000;
const MAX_LOSSES = 10;
const MAX_NAMED_LOCKS = 3;

/** @param {string[]} locks */
function describeRisk(locks) {
  if (locks.length === 0) return "";
  const named = locks.slice(0, MAX_NAMED_LOCKS).map(quoted).join(", ");
  if (locks.length === 1) return `lock ${named} is at risk: `;
  const more = locks.length - MAX_NAMED_LOCKS;
  return `locks ${named}${more > 0 ? ` and ${more} more` : ""} are at risk: `;
}

class Log {
  /** @param {import("../index").Logger} logger */
  constructor(logger) {
    this._logger = logger;
    /** @type {<T>(work: () => T) => T} */
    this._inBackground = AsyncLocalStorage.snapshot();
    /** @type {Set<string>} */
    this._warnedOf = new Set();
    this._overdueAt = -Infinity;
    this._hasNamedLocks = false;
    this._losses = 0;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    this._window = undefined;
  }

  /** @param {string} text */
  async warn(text) {
    const [logger, line] = [this._logger, `holdfast: ${text}`];
    try {
      await ("warn" in logger ? logger.warn(line) : logger(line));
    } catch {
      // A logger that throws must not cause the loss of a lock.
    }
  }

  /**
   * Warns only once about a mistake that the application may repeat with every call.
   * @param {string} mistake
   * @param {string} text
   */
  warnOnce(mistake, text) {
    if (this._warnedOf.has(mistake)) return;
    this._warnedOf.add(mistake);
    this.warn(text);
  }

  /**
   * Warns once per window. A warning without a lock, as for an idle session, doesn't suppress one
   * that names locks.
   * @param {string[]} locks
   * @param {string} causes
   */
  overdue(locks, causes) {
    if (now() < this._overdueAt + WINDOW_MS && (this._hasNamedLocks || locks.length === 0)) return;
    [this._overdueAt, this._hasNamedLocks] = [now(), locks.length > 0];
    this.warn(`a renewal is overdue: ${describeRisk(locks)}${causes || "no response"}`);
  }

  /**
   * @param {string} name an election or a prefix
   * @param {number} ms
   * @param {string} causes
   */
  unanswered(name, ms, causes) {
    this.warn(`the observer of ${quoted(name)} has had no response for ` +
      `${ms / 1000} s${causes && `: ${causes}`}`);
  }

  /**
   * @param {string} lock
   * @param {number} ms
   * @param {Error} cause
   */
  stalledWrite(lock, ms, cause) {
    this.warn(`a write under the lock ${quoted(lock)} has been retried for ${ms / 1000} s: ` +
      printable(cause.message));
  }

  /**
   * @param {string} endpoint
   * @param {Error} refusal
   */
  irreplaceable(endpoint, refusal) {
    this.warn("a new connection was refused, so the client depends on its old one: " +
      `${endpoint}: ${printable(refusal.message.trim())}`);
  }

  /**
   * @param {import("./answer.js").Hold} hold
   * @param {Error} cause
   */
  lost({ lock, token }, cause) {
    if (this._losses === 0) {
      this._window = this._inBackground(() => setTimeout(() => this.flush(), WINDOW_MS));
      this._window.unref();
    }
    if (++this._losses > MAX_LOSSES) return;
    this.warn(`lost the lock ${quoted(lock)} (token ${token}): ${cause.message}`);
  }

  flush() {
    const further = this._losses - MAX_LOSSES;
    this._losses = 0;
    clearTimeout(this._window);
    if (further > 0) this.warn(`lost ${further} more locks`);
  }
}

module.exports = { Log };

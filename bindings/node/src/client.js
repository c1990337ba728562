// The shared client. It gives each hold a session to itself.
"use strict";

const { scoped } = require("./abort.js");
const { Cell } = require("./cell.js");
const { now } = require("./clock.js");
const { HoldfastError, closed, hasCode, invalid } = require("./errors.js");
const { Grant } = require("./grant.js");
const { Pool } = require("./pool.js");

// The cell itself ends a wait at its timeout. A silent cell gets this much longer.
const TIMEOUT_GRACE_MS = 500;
const SHORTEST_PATIENCE_MS = 2000;

/** @typedef {import("../index").LockOptions} LockOptions */

/**
 * @param {string} name
 * @param {LockOptions} options
 */
function readOptions(name, options) {
  const {
    ttlMs = 10000, minHoldMs = 0, timeoutMs = Infinity, names = [], shared, capacity, permits,
    reason, signal, ...unknown
  } = options;
  const [stray] = Object.keys(unknown);
  if (stray) throw invalid(`there is no option ${JSON.stringify(stray)}: index.d.ts lists them`);
  if (!(timeoutMs >= 0)) throw invalid(`timeoutMs is ${timeoutMs}, and must be 0 or more`);
  if (!Array.isArray(names)) throw invalid("names must be an array");
  const mode = shared ? "shared" : undefined;
  const locks = [name, ...names].map((each) => ({ name: each, mode, capacity, permits }));
  const asked = { locks, reason, wait: timeoutMs > 0 };
  return { terms: { ttlMs, minHoldMs }, asked, timeoutMs, signal };
}

class Client {
  /** @param {import("../index").Config} config */
  constructor(config) {
    this._cell = new Cell(config);
    this._pool = new Pool(this._cell);
    this._closing = new AbortController();
  }

  /**
   * @param {string} name
   * @param {LockOptions} options
   */
  async lock(name, options = {}) {
    const grant = await this._lock(name, options);
    if (grant) return grant;
    const message = `the lock ${JSON.stringify(name)} is still taken after ${options.timeoutMs} ms`;
    throw new HoldfastError({ code: "timeout", message });
  }

  /**
   * @param {string} name
   * @param {LockOptions} options
   */
  async tryLock(name, options = {}) {
    const { timeoutMs = 0 } = options;
    return this._lock(name, { ...options, timeoutMs });
  }

  /**
   * @template T
   * @param {string} name
   * @param {LockOptions | ((grant: Grant) => T)} options
   * @param {(grant: Grant) => T} [work]
   * @returns {Promise<Awaited<T>>}
   */
  async withLock(name, options, work) {
    if (typeof options === "function") return this.withLock(name, {}, options);
    if (typeof work !== "function") throw invalid("withLock needs a function to run");
    const grant = await this.lock(name, options);
    try {
      return await work(grant);
    } finally {
      // A loss counts more than the error that it has caused in the work. An unanswered release
      // spoils nothing: the work ended under the lock.
      await grant.release().catch((error) => {
        if (hasCode(error, "leaseLost")) throw error;
      });
    }
  }

  async close() {
    this._closing.abort(closed());
    await this._pool.close();
  }

  /**
   * @param {string} name
   * @param {LockOptions} options
   */
  async _lock(name, options) {
    const { terms, asked, timeoutMs, signal } = readOptions(name, options);
    const until = now() + timeoutMs;
    const limit = asked.wait
      ? this._cell.within(Math.max(timeoutMs + TIMEOUT_GRACE_MS, SHORTEST_PATIENCE_MS)) : undefined;
    let wasQueued = false;
    return scoped([signal, this._closing.signal], async (scope) => {
      for (;;) {
        scope.throwIfAborted();
        const session = await this._pool.take(terms, scope);
        try {
          const holds = await session.acquire(asked, until, scope, () => { wasQueued = true; });
          if (scope.aborted) session.lease.tokens.clear(); // the program never sees this grant
          scope.throwIfAborted();
          if (holds) return new Grant(this._pool, session, holds);
          this._pool.discard(session);
          return null;
        } catch (error) {
          if (hasCode(error, "wouldBlock", "lockDelay")) {
            this._pool.keepIdle(session);
            return null;
          }
          this._pool.discard(session);
          if (wasQueued && now() >= until && hasCode(error, "unavailable")) return null;
          // A waiter that lost its session queues again.
          if (!hasCode(error, "leaseLost")) throw error;
        }
      }
    }, limit);
  }
}

module.exports = { Client };

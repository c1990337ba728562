// The client that an application shares. It uses a separate session for each grant.
"use strict";

const { Scope, scoped } = require("./abort.js");
const { Cell } = require("./cell.js");
const { now } = require("./clock.js");
const { describe } = require("./describe.js");
const { leader, observe } = require("./election.js");
const { HoldfastError, closed, hasCode, invalid } = require("./errors.js");
const { Grant, releaseAfterWork } = require("./grant.js");
const { keepingAlive } = require("./keep_alive.js");
const { Leaders } = require("./leaders.js");
const { quoted } = require("./message.js");
const {
  checkOptions, readCampaignOptions, readConfig, readLockOptions, readSignal,
} = require("./options.js");
const { Pool } = require("./pool.js");

// If the cell is unresponsive, a call with a timeout waits for TIMEOUT_GRACE_MS beyond that
// timeout, and for at least SHORTEST_PATIENCE_MS in total.
const TIMEOUT_GRACE_MS = 500;
const SHORTEST_PATIENCE_MS = 2000;

/**
 * @typedef {import("../index").LockOptions} LockOptions
 * @typedef {import("../index").ReadOptions} ReadOptions
 * @typedef {ReturnType<typeof readLockOptions>} Call
 */

class Client {
  /** @param {import("../index").Config | import("../index").Endpoints} config */
  constructor(config) {
    this._cell = new Cell(readConfig(config));
    this._pool = new Pool(this._cell);
    this._leaders = new Leaders();
    /** Aborts when close() has shut down the leaders. */
    this._closing = new Scope();
    /** @type {import("./commit.js").PooledWriter | undefined} created by keys() */
    this._writer = undefined;
  }

  /**
   * @param {string} name
   * @param {LockOptions} options
   */
  async lock(name, options = {}) {
    options = checkOptions(this._cell.log, "lock", options);
    return this._lockOrThrow(name, readLockOptions(name, options, Infinity));
  }

  /**
   * @param {string} name
   * @param {LockOptions} options
   */
  async tryLock(name, options = {}) {
    options = checkOptions(this._cell.log, "tryLock", options);
    return this._lock(readLockOptions(name, options, 0));
  }

  /**
   * @template T
   * @param {string} name
   * @param {LockOptions | ((grant: Grant) => T)} [options]
   * @param {(grant: Grant) => T} [work]
   * @returns {Promise<Awaited<T>>}
   */
  async withLock(name, options = {}, work) {
    if (typeof options === "function") {
      if (work) {
        this._cell.log.warnOnce("withLock order",
          "withLock() ignores an argument after its function: write withLock(name, options, work)");
      }
      return this.withLock(name, {}, options);
    }
    options = checkOptions(this._cell.log, "withLock", options);
    if (typeof work !== "function") throw invalid("withLock needs a function to run");
    const grant = await this._lockOrThrow(name, readLockOptions(name, options, Infinity));
    try {
      return await keepingAlive(async () => work(grant));
    } finally {
      await releaseAfterWork(grant);
    }
  }

  /**
   * @param {string} name
   * @param {ReadOptions} options
   */
  async describe(name, options = {}) {
    options = checkOptions(this._cell.log, "describe", options);
    return describe(this._cell, name, [options.signal, this._closing]);
  }

  /**
   * @param {string} name
   * @param {string} value
   * @param {import("../index").CampaignOptions} options
   */
  async campaign(name, value, options = {}) {
    options = checkOptions(this._cell.log, "campaign", options);
    const call = readCampaignOptions(name, value, options);
    return this._cell.otherCells.unlessReplaced([this._leaders.closing], true,
      (untilReplaced) => this._lockOrThrow(name, call, untilReplaced));
  }

  /**
   * @param {string} name
   * @param {ReadOptions} options
   */
  async leader(name, options = {}) {
    options = checkOptions(this._cell.log, "leader", options);
    return leader(this._cell, name, [readSignal(options), this._closing]);
  }

  /**
   * @param {string} name
   * @param {ReadOptions} options
   */
  observe(name, options = {}) {
    options = checkOptions(this._cell.log, "observe", options);
    return observe(this._cell, name, options, this._closing);
  }

  async close() {
    const waiting = this._leaders.shutDown();
    if (waiting) await waiting;
    this._closing.abort(closed());
    await this._pool.close();
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /**
   * @param {string} name
   * @param {Call} call
   */
  async _lockOrThrow(name, call, closing = this._closing) {
    const grant = await this._lock(call, closing);
    if (grant) return grant;
    const message = `the lock ${quoted(name)} is still taken after ${call.timeoutMs} ms`;
    throw new HoldfastError({ code: "timeout", message });
  }

  /** @param {Call} call */
  async _lock({ terms, asked, timeoutMs, maxHoldMs, signal }, closing = this._closing) {
    const until = now() + timeoutMs;
    const limit = asked.wait
      ? this._cell.within(Math.max(timeoutMs + TIMEOUT_GRACE_MS, SHORTEST_PATIENCE_MS)) : undefined;
    let wasQueued = false;
    return scoped([signal, closing], async (scope) => {
      for (;;) {
        scope.throwIfAborted();
        const session = await this._pool.take(terms, scope);
        try {
          const holds = await session.acquire(asked, until, scope, () => { wasQueued = true; });
          if (scope.aborted) session.lease.tokens.clear(); // the caller never receives this grant
          scope.throwIfAborted();
          if (holds) return new Grant(this, session, holds, maxHoldMs);
          this._pool.recycle(session);
          return null;
        } catch (error) {
          if (hasCode(error, "wouldBlock", "lockDelay")) {
            this._pool.keepIdle(session);
            return null;
          }
          if (scope.aborted) this._pool.recycle(session);
          else this._pool.discard(session);
          if (wasQueued && now() >= until && hasCode(error, "unavailable")) return null;
          // If the session was lost during the wait, queue again.
          if (!hasCode(error, "leaseLost")) throw error;
        }
      }
    }, limit);
  }
}

module.exports = { Client };

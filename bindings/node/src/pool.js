// The sessions of a client, from their opening to their deletion.
"use strict";

const { abortable, scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS } = require("./cell.js");
const { Changes } = require("./changes.js");
const { closed, hasCode, lost } = require("./errors.js");
const { Lease } = require("./lease.js");

// An idle session is kept for its TTL, and at most for so long.
const LONGEST_IDLE_MS = 30000;
// The same for one whose caller has given up. Without it, a deadline that leaves no time for an
// opening would make every later call time out too.
const LONGEST_SPARE_MS = 5000;
// Meanwhile the session's renewals may keep a grant that nobody saw.
const WITHDRAW_WITHIN_MS = 5000;

class Pool {
  /** @param {import("./cell.js").Cell} cell */
  constructor(cell) {
    this._cell = cell;
    /** @type {Map<Changes, object | undefined>} idle or not, each with its first TLS context */
    this._open = new Map();
    /** @type {Map<Changes, ReturnType<typeof setTimeout>>} */
    this._idle = new Map();
    /** @type {Changes[]} the idle ones. The last is taken first, so that those of a burst end. */
    this._byAge = [];
    /** @type {Set<Promise<unknown>>} */
    this._deletions = new Set();
    /** @type {Promise<unknown> | undefined} the latest one */
    this._withdrawal = undefined;
    this._isClosed = false;
  }

  /**
   * Tries again after a withdrawal, whose session may be what has exhausted the lease quota.
   * @param {import("./lease.js").Terms} terms
   * @param {import("./abort.js").Scope} signal
   */
  async take(terms, signal) {
    const withdrawal = this._withdrawal;
    try {
      return await this._reuseOrOpen(terms, signal);
    } catch (error) {
      if (!withdrawal || !hasCode(error, "resourceExhausted")) throw error;
      await abortable(withdrawal, signal);
      return this._reuseOrOpen(terms, signal);
    }
  }

  /**
   * @param {import("./lease.js").Terms} terms
   * @param {import("./abort.js").Scope} signal
   */
  async _reuseOrOpen(terms, signal) {
    const files = this._cell.credentials.current();
    for (let i = this._byAge.length - 1; i >= 0; i--) {
      const { ttlMs, minHoldMs } = this._byAge[i].lease.terms;
      if (ttlMs !== terms.ttlMs || minHoldMs !== terms.minHoldMs) continue;
      const [session] = this._byAge.splice(i, 1);
      clearTimeout(this._idle.get(session));
      this._idle.delete(session);
      if (this._open.get(session) === files) return session;
      this.discard(session); // a ban of the replaced certificate would end it
    }
    const adopt = (/** @type {Lease} */ lease) => this._adopt(lease, files);
    const session = new Changes(await Lease.open(this._cell, terms, signal, adopt));
    this._open.set(session, files);
    return session;
  }

  /**
   * Takes a session that surely holds nothing and waits for nothing.
   * @param {Changes} session
   */
  keepIdle(session, longestMs = LONGEST_IDLE_MS) {
    if (!this._open.has(session)) return;
    const idleMs = Math.min(session.lease.terms.ttlMs, longestMs);
    const timer = this._cell.inBackground(() => setTimeout(() => this.discard(session), idleMs));
    timer.unref();
    this._idle.set(session, timer);
    this._byAge.push(session);
  }

  /**
   * Keeps the session of an abandoned acquire once that is withdrawn. The cancel has a higher seq,
   * so the cell rejects any copy of the acquire that arrives later.
   * @param {Changes} session
   */
  recycle(session) {
    if (this._isClosed) {
      this.discard(session);
      return;
    }
    const limit = this._cell.within(WITHDRAW_WITHIN_MS);
    this._withdrawal = this._cell.inBackground(() =>
      scoped([session.lease.signal], (signal) => session.withdraw(signal), limit)
        .then(() => this.keepIdle(session, LONGEST_SPARE_MS), () => { this.discard(session); }));
  }

  /**
   * Ends a session. The promise says when the cell knows, and never rejects.
   * @param {Changes} session
   * @returns {Promise<unknown>} an error, or undefined
   */
  discard(session) {
    if (!this._open.delete(session)) return Promise.resolve();
    clearTimeout(this._idle.get(session));
    if (this._idle.delete(session)) this._byAge.splice(this._byAge.indexOf(session), 1);
    const { lease } = session;
    lease.end(lost(closed()));
    /** @type {Promise<unknown>} */
    const deletion = this._cell.inBackground(() => scoped([this._cell.signal], async (signal) => {
      // A grant that nobody saw must not stay for the minimum hold.
      if (lease.terms.minHoldMs > 0 && lease.tokens.size === 0) await session.withdraw(signal);
      await session.delete(signal);
    }, this._cell.within(lease.terms.ttlMs)) // then it has expired
      .catch((error) => error).finally(() => this._deletions.delete(deletion)));
    this._deletions.add(deletion);
    return deletion;
  }

  async close() {
    this._isClosed = true;
    for (const session of this._open.keys()) this.discard(session);
    const impatience = setTimeout(() => this._cell.close(), CLOSE_WITHIN_MS);
    while (this._deletions.size > 0) await Promise.all(this._deletions);
    clearTimeout(impatience);
    this._cell.close();
  }

  /**
   * Keeps the lease of an abandoned opening once its cell is confirmed.
   * @param {Lease} lease
   * @param {object | undefined} files
   */
  _adopt(lease, files) {
    if (this._isClosed) return lease.closeUnused();
    const session = new Changes(lease);
    this._open.set(session, files);
    this._cell.inBackground(() => lease.confirmCell(lease.signal).then(
      () => this.keepIdle(session, LONGEST_SPARE_MS),
      () => {
        if (this._open.delete(session)) lease.closeUnused();
      }));
  }
}

module.exports = { Pool };

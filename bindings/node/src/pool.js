// A client's session pool, which opens, reuses and closes its sessions.
"use strict";

const { abortable, scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS } = require("./cell.js");
const { Changes } = require("./changes.js");
const { closed, hasCode, lost } = require("./errors.js");
const { Lease } = require("./lease.js");

// An idle session stays in the pool for its TTL, but no longer than this.
const LONGEST_IDLE_MS = 30000;
// How long the session of a cancelled acquire stays in the pool. If it were closed at once, every
// call whose deadline is too short to open a new session would time out.
const LONGEST_SPARE_MS = 5000;
// Time limit for withdrawing a cancelled acquire, which may have been granted in the meantime.
const WITHDRAW_WITHIN_MS = 5000;

class Pool {
  /** @param {import("./cell.js").Cell} cell */
  constructor(cell) {
    this._cell = cell;
    /** @type {Set<Changes>} all sessions */
    this._open = new Set();
    /** @type {Map<Changes, ReturnType<typeof setTimeout>>} */
    this._idle = new Map();
    /** @type {Changes[]} idle sessions. The newest is reused, so that surplus ones time out. */
    this._byAge = [];
    /** @type {Set<Promise<unknown>>} */
    this._deletions = new Set();
    /** @type {Promise<unknown> | undefined} the latest withdrawal of a cancelled acquire */
    this._withdrawal = undefined;
    this._isClosed = false;
  }

  /**
   * Returns an idle or new session. If the quota of sessions is exhausted, waits until the latest
   * cancelled acquire has been withdrawn, which frees a session, and retries once.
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
    for (let i = this._byAge.length - 1; i >= 0; i--) {
      const { ttlMs, minHoldMs } = this._byAge[i].lease.terms;
      if (ttlMs !== terms.ttlMs || minHoldMs !== terms.minHoldMs) continue;
      const [session] = this._byAge.splice(i, 1);
      clearTimeout(this._idle.get(session));
      this._idle.delete(session);
      const { files } = session.lease;
      if (!files || files === this._cell.credentials.current()) return session;
      // The session may use an old certificate, and banning that would revoke the session.
      this.discard(session);
    }
    const adopt = (/** @type {Lease} */ lease) => this._adopt(lease);
    const session = new Changes(await Lease.open(this._cell, terms, signal, adopt));
    this._open.add(session);
    return session;
  }

  /**
   * Returns a session to the pool. It must hold no lock and have no queued acquire.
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
   * Withdraws a cancelled acquire, and then returns its session to the pool. The cancel request has
   * a higher seq, so the cell rejects any copy of the acquire that arrives later.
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
   * Closes a session. The promise resolves when the deletion has finished, and never rejects.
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
      // A grant that the caller never received must not stay held for the minimum hold time.
      if (lease.terms.minHoldMs > 0 && lease.tokens.size === 0) await session.withdraw(signal);
      await session.delete(signal);
    }, this._cell.within(lease.terms.ttlMs)) // by then the lease has expired
      .catch((error) => error).finally(() => this._deletions.delete(deletion)));
    this._deletions.add(deletion);
    return deletion;
  }

  /**
   * Stops renewing a grant's session, without closing it. Returns false if it is already closed.
   * @param {Changes} session
   */
  leaveToExpire(session) {
    const wasOpen = this._open.delete(session);
    session.lease.end(lost(closed()));
    return wasOpen;
  }

  async close() {
    this._isClosed = true;
    for (const session of this._open) this.discard(session);
    const impatience = setTimeout(() => this._cell.close(), CLOSE_WITHIN_MS);
    while (this._deletions.size > 0) await Promise.all(this._deletions);
    clearTimeout(impatience);
    this._cell.close();
  }

  /**
   * Pools a lease that opened after its caller gave up. It first confirms that the lease belongs to
   * the client's own cell.
   * @param {Lease} lease
   */
  _adopt(lease) {
    if (this._isClosed) return lease.closeUnused();
    const session = new Changes(lease);
    this._open.add(session);
    this._cell.inBackground(() => lease.confirmCell(lease.signal).then(
      () => this.keepIdle(session, LONGEST_SPARE_MS),
      () => {
        if (this._open.delete(session)) lease.closeUnused();
      }));
  }
}

module.exports = { Pool };

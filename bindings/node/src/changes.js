// Sends one lease's changes, with sequence numbers. Callers send one at a time.
"use strict";

const { now } = require("./clock.js");
const { hasCode } = require("./errors.js");
const { SHORT_WAIT_MS } = require("./pace.js");

/**
 * @typedef {import("./abort.js").Scope} Scope
 * @typedef {import("./answer.js").Hold} Hold
 */

class Changes {
  /** @param {import("./lease.js").Lease} lease */
  constructor(lease) {
    this.lease = lease;
    this._seq = 0;
  }

  /**
   * Sends the acquire, and polls while it is queued. Returns null if it is still queued at `until`.
   * The outcome is then unknown, as it is after any error other than a rejection by the cell.
   * @param {object} asked
   * @param {number} until
   * @param {Scope} [signal]
   * @param {() => void} [onQueued]
   */
  async acquire(asked, until, signal, onQueued) {
    const seq = ++this._seq;
    const { waiters } = this.lease.cell;
    waiters.add(this);
    try {
      for (let isPoll = false, waitMs = SHORT_WAIT_MS; ; isPoll = true) {
        const body = { ...asked, seq, waitMs };
        const { granted, isHinted } = await this.lease.post("acquire", body, signal, isPoll);
        if (granted) {
          for (const { token } of granted) this.lease.tokens.add(token);
          return granted;
        }
        if (onQueued) onQueued();
        if (now() >= until) return null;
        // If the response came from the leader hint, keep the next poll short. That poll goes to
        // the preferred address, which may be hung.
        const longestMs = isHinted ? SHORT_WAIT_MS : this.lease.terms.ttlMs / 3;
        waitMs = await this._nextWaitMs(until, longestMs, signal);
      }
    } finally {
      waiters.delete(this);
    }
  }

  /**
   * @param {Hold[]} holds
   * @param {Scope} [signal]
   */
  async release(holds, signal) {
    for (const { token } of holds) this.lease.tokens.delete(token);
    for (const { lock, token } of holds) {
      await this.lease.post("release", { seq: ++this._seq, lock, token }, signal);
    }
  }

  /**
   * Sends a transaction, and resolves to the response, which may be a rejection. It also works
   * after the lease's deadline.
   * @param {import("./txn.js").TxnBody} txn
   * @param {Scope} signal
   * @param {(error: Error) => void} [onFailure] receives the error of each failed attempt
   */
  async commit(txn, signal, onFailure) {
    const { cell, path, terms: { ttlMs }, tokens } = this.lease;
    const known = [...tokens];
    const body = { seq: ++this._seq, ...txn };
    const request =
      { method: "POST", path: `${path}/txn`, body, ttlMs, isAboutKeys: true, onFailure };
    const answer = await cell.ask(request, signal);
    if (!answer.error || hasCode(answer.error, "leaseNotFound")) this.lease.onAnswer(answer, known);
    return answer;
  }

  /**
   * Cancels an abandoned acquire at the cell, and releases anything that it was granted meanwhile.
   * It also works after the lease's deadline.
   * @param {Scope} signal
   */
  async withdraw(signal) {
    const { cell, path, terms: { ttlMs }, tokens } = this.lease;
    const change = async (/** @type {string} */ route, /** @type {object} */ fields) => {
      const body = { seq: ++this._seq, ...fields };
      const request = { method: "POST", path: path + route, body, ttlMs, frees: this.lease };
      const answer = await cell.ask(request, signal);
      if (answer.error && !hasCode(answer.error, "notHeld")) throw answer.error;
      return answer;
    };
    for (const { lock, token } of (await change("/cancel", {})).holds) {
      if (!tokens.has(token)) await change("/release", { lock, token });
    }
  }

  /** @param {Scope} signal */
  async delete(signal) {
    const { cell, path, terms: { ttlMs } } = this.lease;
    const request = { method: "DELETE", path, ttlMs, frees: this.lease };
    const { error } = await cell.askInTurn(request, signal);
    if (error) throw error;
  }

  /**
   * Returns the waitMs of an acquire's next poll, once that poll may be sent.
   * @param {number} until
   * @param {number} longestMs
   * @param {Scope} [signal]
   */
  _nextWaitMs(until, longestMs, signal) {
    const leftMs = Math.max(until - now(), 0);
    return this.lease.cell.nextWaitMs(this, leftMs, longestMs, [signal, this.lease.signal]);
  }
}

module.exports = { Changes };

// Sends one lease's changes, with sequence numbers. Callers send one at a time.
"use strict";

const { now } = require("./clock.js");
const { hasCode } = require("./errors.js");
const { LONGEST_WAIT_MS, SHORT_WAIT_MS } = require("./pace.js");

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
    const body = { ...asked, seq: ++this._seq };
    for (let waitMs = SHORT_WAIT_MS; ;) {
      const { granted } = await this.lease.post("acquire", body, signal, waitMs);
      if (granted) {
        for (const { token } of granted) this.lease.tokens.add(token);
        return granted;
      }
      if (onQueued) onQueued();
      if (now() >= until) return null;
      const longestMs = Math.min(until - now(), this.lease.terms.ttlMs / 3, LONGEST_WAIT_MS);
      waitMs = Math.max(Math.ceil(longestMs), SHORT_WAIT_MS);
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
    const request = { method: "POST", path: `${path}/txn`, body, ttlMs, onFailure };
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
      const answer = await cell.ask({ method: "POST", path: path + route, body, ttlMs }, signal);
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
    const { error } = await cell.askInTurn({ method: "DELETE", path, ttlMs }, signal);
    if (error) throw error;
  }
}

module.exports = { Changes };

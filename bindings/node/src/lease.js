// A lease, and the deadline until which its locks are certainly held. The Renewer extends it.
"use strict";

const { Scope, scoped } = require("./abort.js");
const { checkRenewal } = require("./answer.js");
const { CLOSE_WITHIN_MS, OPEN_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { closed, hasCode, invalid, lost } = require("./errors.js");
const { owner } = require("./owner.js");

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./cell.js").Cell} Cell
 * @typedef {{ttlMs: number, minHoldMs: number}} Terms The parameters of a lease.
 */

/** @param {string | undefined} session */
const cellIdOf = (session) => String(session).split("-")[0];

/**
 * @param {Cell} cell
 * @param {Answer} answer
 */
function checkOpening(cell, answer) {
  if (answer.error) return undefined;
  if (now() >= answer.sent + answer.validForMs) {
    return new Error("opening the lease took longer than its TTL");
  }
  return cell.checkId(cellIdOf(answer.session));
}

/**
 * Closes an unused session, best effort: it holds no lock, and expires anyway.
 * @param {Cell} cell
 * @param {string | undefined} session
 * @param {number} ttlMs
 */
function deleteUnused(cell, session, ttlMs) {
  if (!session || cell.checkId(cellIdOf(session))) return;
  const request = { method: "DELETE", path: `/v1/sessions/${session}`, ttlMs };
  const limit = cell.within(CLOSE_WITHIN_MS);
  cell.inBackground(() => scoped([cell.signal], (signal) => cell.askInTurn(request, signal), limit)
    .catch(() => {}));
}

class Lease {
  /**
   * @param {Cell} cell
   * @param {Terms} terms
   * @param {Scope} signal
   * @param {(lease: Lease) => void} [adopt] set for a lease that serves one grant at a time. It
   *   receives a lease that opens after the caller gave up, before its cell has been confirmed.
   */
  static async open(cell, terms, signal, adopt) {
    const { ttlMs } = terms;
    // Check the TTL here, because the patience derives from it. The cell checks the rest.
    if (!Number.isInteger(ttlMs) || ttlMs < 500 || ttlMs > 86400000) {
      throw invalid(`ttlMs is ${ttlMs}, and must be a whole number from 500 to 86400000`);
    }
    const start = (/** @type {Answer} */ answer) => {
      const started = new Lease(cell, terms, answer, !!adopt);
      cell.renewer.schedule(started);
      return started;
    };
    const opened = await scoped([signal], (patient) => cell.askInTurn({
      method: "POST",
      path: "/v1/sessions",
      body: { ...terms, owner: owner() },
      ttlMs,
      givesUp: true,
      check: (answer) => checkOpening(cell, answer),
      unused: (answer) => deleteUnused(cell, answer.session, ttlMs),
      late: adopt && ((answer) => adopt(start(answer))),
    }, patient), cell.within(OPEN_WITHIN_MS));
    if (opened.error) throw opened.error;
    const lease = start(opened);
    try {
      await lease.confirmCell(signal);
    } catch (error) {
      if (adopt && signal.aborted) adopt(lease);
      else lease.closeUnused();
      throw error;
    }
    return lease;
  }

  /**
   * @param {Cell} cell
   * @param {Terms} terms
   * @param {Answer} opened
   * @param {boolean} forOneHold if true, the lease ends when one of its locks is force-released
   */
  constructor(cell, terms, opened, forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.id = opened.session;
    /** The lease's own ID, to which keys are attached. */
    this.number = opened.lease;
    /** Those of the stream that opened the lease, or undefined without TLS. */
    this.files = opened.files;
    // G11: renew before the leader checkpoints a long lease (L5). A later renewal would have to
    // cancel the checkpoint, which takes a disk write.
    this.renewEveryMs = terms.ttlMs < 60000 ? terms.ttlMs / 3 : Math.min(terms.ttlMs / 5, 48000);
    this.path = `/v1/sessions/${opened.session}`;
    /** @type {Set<string>} the tokens that were returned to the application */
    this.tokens = new Set();
    /** The grant's first lock, or empty without a grant. */
    this.lock = "";
    /** Aborts when the lease ends. */
    this.signal = new Scope();
    /** True if the lease ended because no renewal succeeded before its deadline. */
    this.timedOut = false;
    /** True if the lease ended because of a forced release. */
    this.wasForced = false;
    this._forOneHold = forOneHold;
    /** The send time of the request that last extended the lease. */
    this.sent = -Infinity;
    this.deadline = -Infinity;
    this.renewAt = -Infinity;
    /** When the grant's maximum hold time ends. */
    this.endsAt = Infinity;
    /** When the first renewal since the lease was last extended began. */
    this.renewingSince = Infinity;
    /** @type {Error | undefined} the last renewal error since the lease was extended */
    this.failure = undefined;
    this._extend(opened);
  }

  /** @param {Scope} signal */
  async confirmCell(signal) {
    await this.cell.confirm(cellIdOf(this.id), this.cell.main, signal);
    this.cell.restore.noteOwnLease(this.number);
  }

  closeUnused() {
    this.end(closed());
    deleteUnused(this.cell, this.id, this.terms.ttlMs);
  }

  isAlive(at = now()) {
    if (this.signal.aborted) return false;
    if (this.endsAt <= Math.min(at, this.deadline)) {
      this.end(lost(new Error("it reached its maximum hold time")));
    } else if (at >= this.deadline) {
      const cause = this.failure ?? this.cell.outage.lastFailure; // if no renewal had a stream
      const details = this.cell.outage.describe(cause);
      const why = `the lease was not renewed before the deadline${details && `: ${details}`}`;
      this.timedOut = true;
      this.end(lost(new Error(why, { cause })));
    }
    return !this.signal.aborted;
  }

  /**
   * Marks the lease as ended, which stops its renewals permanently. It sends no request.
   * @param {Error} reason
   */
  end(reason) {
    this.signal.abort(reason);
  }

  /**
   * Sends a request, which also renews the lease. "queued" doesn't count as an error.
   * @param {"acquire" | "release" | "renew"} kind
   * @param {object} body
   * @param {Scope} [signal]
   * @param {number} [waitMs]
   */
  async post(kind, body, signal = this.signal, waitMs) {
    const known = [...this.tokens];
    const request = {
      method: "POST", path: `${this.path}/${kind}`, body, waitMs, ttlMs: this.terms.ttlMs,
      check: kind === "renew" ? checkRenewal : undefined,
    };
    const answer = await this.cell.ask(request, this.signal, signal);
    const isRefusal = answer.error && !hasCode(answer.error, "queued", "leaseNotFound");
    if (!isRefusal) this.onAnswer(answer, known);
    if (!this.isAlive()) throw this.signal.reason;
    if (isRefusal) throw answer.error;
    return answer;
  }

  /**
   * @param {Answer} answer
   * @param {string[]} known the tokens held when the request was sent; later ones may be missing
   */
  onAnswer(answer, known) {
    if (!this.isAlive()) return; // a late response must not revive an ended lease
    if (hasCode(answer.error, "leaseNotFound")) return this.end(lost(answer.error));
    this._extend(answer);
    this._dropMissing(known, answer);
  }

  /** @param {Answer} answer */
  _extend({ sent, validForMs }) {
    if (sent + validForMs <= this.deadline) return;
    [this.sent, this.deadline, this.renewAt] = [sent, sent + validForMs, sent + this.renewEveryMs];
    [this.renewingSince, this.failure] = [Infinity, undefined];
    this.cell.renewer.scanBy(this.renewAt); // restarts a timer that was set while timers were fake
  }

  /**
   * @param {string[]} known
   * @param {Answer} answer
   */
  _dropMissing(known, { holds, holdCount = 0 }) {
    // In a truncated list of holds, a missing token doesn't show that its lock was lost.
    if (holdCount > holds.length) return;
    const listed = new Set(holds.map((hold) => hold.token));
    for (const token of known) {
      if (!listed.has(token) && this.tokens.delete(token) && this._forOneHold) {
        this.wasForced = true;
        this.end(lost(new Error(`token ${token} was taken away by a forced release`)));
      }
    }
  }
}

module.exports = { Lease };

// A lease, which knows until when its holds are certain. The renewer keeps it alive.
"use strict";

const { Scope, scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS, OPEN_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { closed, hasCode, invalid, lost } = require("./errors.js");
const { owner } = require("./owner.js");
const { beatMs } = require("./pace.js");

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./cell.js").Cell} Cell
 * @typedef {{ttlMs: number, minHoldMs: number}} Terms What a lease is opened with.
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
 * A renewal goes on after a refusal: another node, or a renewed certificate, may do better.
 * @param {Answer} answer
 */
const checkRenewal = ({ error }) => (hasCode(error, "leaseNotFound") ? undefined : error);

/**
 * Tries only briefly. The lease is empty, and would expire by itself.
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
   * @param {(lease: Lease) => void} [adopt] only for a lease for one hold. If the caller gives up,
   *   it gets the lease that was opened nevertheless, whose cell is not confirmed yet.
   */
  static async open(cell, terms, signal, adopt) {
    const { ttlMs } = terms;
    // The cell checks the rest. The TTL paces the tries, so it must be sane before the first.
    if (!Number.isInteger(ttlMs) || ttlMs < 500 || ttlMs > 86400000) {
      throw invalid(`ttlMs is ${ttlMs}, and must be a whole number from 500 to 86400000`);
    }
    const start = (/** @type {Answer} */ answer) => {
      const started = new Lease(cell, terms, answer, !!adopt);
      cell.renew(started);
      return started;
    };
    const opened = await scoped([signal], (patient) => cell.askInTurn({
      method: "POST",
      path: "/v1/sessions",
      body: { ...terms, owner: owner() },
      ttlMs,
      failsOnTls: true,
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
   * @param {boolean} forOneHold then the lease ends when one of its locks is taken away
   */
  constructor(cell, terms, opened, forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.id = opened.session;
    this.beat = beatMs(terms.ttlMs);
    this.path = `/v1/sessions/${opened.session}`;
    /** @type {Set<string>} of the holds that the program was given */
    this.tokens = new Set();
    /** Aborts when the lease ends. */
    this.signal = new Scope();
    /** True if it has ended because no renewal was answered. */
    this.timedOut = false;
    this._forOneHold = forOneHold;
    /** When the try was sent that last extended the lease. */
    this.sent = -Infinity;
    this.deadline = -Infinity;
    this.renewAt = -Infinity;
    /** The end of its grant's maximum hold. */
    this.endsAt = Infinity;
    /** How many tries the renewer has sent since the last extension. */
    this.misses = 0;
    /** @type {import("./renewer.js").Renewal | undefined} the latest of them */
    this.renewal = undefined;
    /** @type {Error | undefined} of the last of them that has failed */
    this.failure = undefined;
    this._extend(opened);
  }

  /** @param {Scope} signal */
  confirmCell(signal) {
    return this.cell.confirm(cellIdOf(this.id), signal);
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
      const cause = this.failure;
      const why =
        `the lease was not renewed before the deadline${cause ? `: ${cause.message}` : ""}`;
      this.timedOut = true;
      this.end(lost(new Error(why, { cause })));
    }
    return !this.signal.aborted;
  }

  /**
   * Stops the renewals for good. It sends nothing.
   * @param {Error} reason
   */
  end(reason) {
    this.signal.abort(reason);
  }

  /**
   * Sends a request, which also renews the lease. "queued" is an answer, not an error.
   * @param {"acquire" | "release" | "renew"} kind
   * @param {{waitMs?: number, [field: string]: unknown}} body
   * @param {Scope} [signal]
   * @param {boolean} [isPoll] it repeats an acquire that is queued
   */
  async post(kind, body, signal, isPoll) {
    const known = [...this.tokens];
    const request = {
      method: "POST", path: `${this.path}/${kind}`, body, ttlMs: this.terms.ttlMs,
      check: kind === "renew" ? checkRenewal : undefined,
      change: kind === "renew" || isPoll ? undefined : { session: this.id, kind },
    };
    const answer = await scoped([this.signal, signal], (scope) => this.cell.ask(request, scope));
    const isRefusal = answer.error && !hasCode(answer.error, "queued", "leaseNotFound");
    if (!isRefusal) this.onAnswer(answer, known);
    if (!this.isAlive()) throw this.signal.reason;
    if (isRefusal) throw answer.error;
    return answer;
  }

  /**
   * @param {Answer} answer
   * @param {string[]} known the tokens from before its request; it can't know of a later grant
   */
  onAnswer(answer, known) {
    if (!this.isAlive()) return; // a late answer revives nothing
    if (hasCode(answer.error, "leaseNotFound")) return this.end(lost(answer.error));
    this._extend(answer);
    this._dropMissing(known, answer);
  }

  /** @param {Answer} answer */
  _extend({ sent, validForMs }) {
    if (sent + validForMs <= this.deadline) return;
    const { ttlMs } = this.terms;
    [this.sent, this.misses, this.renewal, this.failure] = [sent, 0, undefined, undefined];
    this.deadline = sent + validForMs;
    // G11: with a long TTL, a later renewal would need the cell's disks.
    this.renewAt = sent + (ttlMs < 60000 ? ttlMs / 3 : Math.min(ttlMs / 5, 48000));
    this.cell.wakeRenewerBy(this.renewAt);
  }

  /**
   * @param {string[]} known
   * @param {Answer} answer
   */
  _dropMissing(known, { holds, holdCount = 0 }) {
    if (holdCount > holds.length) return; // the list is cut
    const listed = new Set(holds.map((hold) => hold.token));
    for (const token of known) {
      if (!listed.has(token) && this.tokens.delete(token) && this._forOneHold) {
        this.end(lost(new Error(`token ${token} was taken away by a forced release`)));
      }
    }
  }
}

module.exports = { Lease };

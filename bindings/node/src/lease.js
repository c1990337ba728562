// A lease that renews itself, and knows until when its holds are certain.
"use strict";

const { hostname } = require("node:os");
const { basename } = require("node:path");
const { scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS, OPEN_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { closed, hasCode, invalid, lost } = require("./errors.js");

// Timers stand still while the machine sleeps, so a lease looks at the clock this often.
const WATCH_EVERY_MS = 250;

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./cell.js").Cell} Cell
 * @typedef {{ttlMs: number, minHoldMs: number}} Terms What a lease is opened with.
 */

/** @param {Answer} opened */
const cellIdOf = (opened) => String(opened.session).split("-")[0];

/**
 * @param {Cell} cell
 * @param {Answer} answer
 */
function checkOpening(cell, answer) {
  if (answer.error) return undefined;
  if (now() >= answer.sent + answer.validForMs) {
    return new Error("the answer took longer than the TTL allows");
  }
  return cell.checkId(cellIdOf(answer));
}

/**
 * A renewal goes on after a refusal: another node, or a renewed certificate, may do better.
 * @param {Answer} answer
 */
const checkRenewal = ({ error }) => (hasCode(error, "leaseNotFound") ? undefined : error);

/**
 * Tries only briefly. The lease is empty, and would expire by itself.
 * @param {Cell} cell
 * @param {Answer} opened
 * @param {number} ttlMs
 */
function deleteUnused(cell, opened, ttlMs) {
  if (!opened.session || cell.checkId(cellIdOf(opened))) return;
  const request = { method: "DELETE", path: `/v1/sessions/${opened.session}`, ttlMs };
  scoped([cell.signal], (signal) => cell.askInTurn(request, signal), cell.within(CLOSE_WITHIN_MS))
    .catch(() => {});
}

class Lease {
  /**
   * @param {Cell} cell
   * @param {Terms} terms
   * @param {AbortSignal} signal
   * @param {boolean} forOneHold then the lease ends when one of its locks is taken away
   */
  static async open(cell, terms, signal, forOneHold) {
    const { ttlMs } = terms;
    // The cell checks the rest. The TTL paces the tries, so it must be sane before the first.
    if (!Number.isInteger(ttlMs) || ttlMs < 500 || ttlMs > 86400000) {
      throw invalid(`ttlMs is ${ttlMs}, and must be a whole number from 500 to 86400000`);
    }
    const program = basename(process.argv[1] || "node");
    const opened = await scoped([signal], (patient) => cell.askInTurn({
      method: "POST",
      path: "/v1/sessions",
      body: { ...terms, owner: { host: hostname(), pid: process.pid, program } },
      ttlMs,
      check: (answer) => checkOpening(cell, answer),
      unused: (answer) => deleteUnused(cell, answer, ttlMs),
    }, patient), cell.within(OPEN_WITHIN_MS));
    if (opened.error) throw opened.error;
    const lease = new Lease(cell, terms, opened, forOneHold);
    try {
      await cell.confirm(cellIdOf(opened), signal);
    } catch (error) {
      lease.end(closed());
      deleteUnused(cell, opened, ttlMs);
      throw error;
    }
    return lease;
  }

  /**
   * @param {Cell} cell
   * @param {Terms} terms
   * @param {Answer} opened
   * @param {boolean} forOneHold
   */
  constructor(cell, terms, opened, forOneHold) {
    this.cell = cell;
    this.terms = terms;
    this.path = `/v1/sessions/${opened.session}`;
    /** @type {Set<string>} of the holds that the program was given */
    this.tokens = new Set();
    this._ending = new AbortController();
    /** Aborts when the lease ends. */
    this.signal = this._ending.signal;
    /** True if it has ended because no renewal was answered. */
    this.timedOut = false;
    this._forOneHold = forOneHold;
    this._deadline = -Infinity;
    this._renewAt = -Infinity;
    this._isRenewing = false;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    this._timer = undefined;
    this._extend(opened);
    this._watch();
  }

  isAlive() {
    if (!this.signal.aborted && now() >= this._deadline) {
      const cause = this.cell.lastFailure;
      const why = `no renewal was answered before the deadline${cause ? `: ${cause.message}` : ""}`;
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
    clearTimeout(this._timer);
    this._ending.abort(reason);
  }

  /**
   * Sends a request, which also renews the lease. "queued" is an answer, not an error.
   * @param {string} route
   * @param {{waitMs?: number, [field: string]: unknown}} body
   * @param {AbortSignal} [signal]
   */
  async post(route, body, signal) {
    const known = [...this.tokens]; // an answer can't know of a grant that came after its request
    const request = {
      method: "POST", path: this.path + route, body, ttlMs: this.terms.ttlMs, waitMs: body.waitMs,
      check: route === "/renew" ? checkRenewal : undefined,
    };
    const answer = await scoped([this.signal, signal], (scope) => this.cell.ask(request, scope));
    if (!this.isAlive()) throw this.signal.reason; // a late answer revives nothing
    if (hasCode(answer.error, "leaseNotFound")) {
      this.end(lost(answer.error));
    } else if (answer.error && answer.error.code !== "queued") {
      throw answer.error;
    } else {
      this._extend(answer);
      this._dropMissing(known, answer);
    }
    this.signal.throwIfAborted();
    return answer;
  }

  _watch() {
    if (!this.isAlive()) return;
    if (!this._isRenewing && now() >= this._renewAt) {
      this._isRenewing = true;
      // If it fails, the lease has ended.
      this.post("/renew", {}).then(() => { this._isRenewing = false; }, () => {});
    }
    const dueMs = (this._isRenewing ? this._deadline : this._renewAt) - now();
    const wakeMs = Math.min(dueMs, WATCH_EVERY_MS, this.terms.ttlMs / 20);
    this._timer = setTimeout(() => this._watch(), Math.max(wakeMs, 1));
    this._timer.unref();
  }

  /** @param {Answer} answer */
  _extend({ sent, validForMs }) {
    if (sent + validForMs <= this._deadline) return;
    const { ttlMs } = this.terms;
    this._deadline = sent + validForMs;
    // G11: with a long TTL, a later renewal would need the cell's disks.
    this._renewAt = sent + (ttlMs < 60000 ? ttlMs / 3 : Math.min(ttlMs / 5, 48000));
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
        this.end(lost(new Error(`the cell has taken token ${token} away`)));
      }
    }
  }
}

module.exports = { Lease };

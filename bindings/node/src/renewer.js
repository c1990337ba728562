// Renews all leases of a client, and ends each at its deadline. A renewal is an ordinary request.
// The next one starts on time even if it is still pending, because a lease counts from when its
// renewal was sent (G11).
"use strict";

const { Scope } = require("./abort.js");
const { Alarm } = require("./alarm.js");
const { checkBatch, checkRenewal, readResult } = require("./answer.js");
const { now } = require("./clock.js");
const { jitter, patienceFor } = require("./pace.js");

// Timers stop while the machine is suspended, so check the clock at least this often.
const SCAN_AT_LEAST_EVERY_MS = 250;
const SCAN_AT_MOST_EVERY_MS = 5;
const MAX_BATCH = 1000;
const WARN_AFTER_PATIENCES = 2;

/**
 * @typedef {import("./lease.js").Lease} Lease
 * @typedef {{leases: Lease[], began: number, scope: Scope}} Batch A pending renewal.
 */

class Renewer {
  /** @param {import("./cell.js").Cell} cell */
  constructor(cell) {
    this._cell = cell;
    /** @type {Map<Lease, number>} all leases, each with the earliest time of its next renewal */
    this._notBefore = new Map();
    /** @type {Set<Batch>} */
    this._batches = new Set();
    this._scannedAt = -Infinity;
    this._alarm = new Alarm(() => cell.signal.aborted || this._scan());
  }

  /** @param {Lease} lease is renewed whenever it is due, until it ends */
  schedule(lease, notBefore = -Infinity) {
    this._notBefore.set(lease, notBefore);
    this.scanBy(Math.max(lease.renewAt, notBefore));
  }

  /** @param {number} time */
  scanBy(time) {
    this._alarm.ringBy(Math.max(
      Math.min(time, now() + SCAN_AT_LEAST_EVERY_MS), this._scannedAt + SCAN_AT_MOST_EVERY_MS));
  }

  _scan() {
    const at = this._scannedAt = now();
    let next = Infinity;
    const ripe = []; // due or nearly due, which aligns the leases' renewal times
    const overdue = [];
    for (const [lease, notBefore] of this._notBefore) {
      if (!lease.isAlive(at)) {
        this._notBefore.delete(lease);
        continue;
      }
      const { sent, renewAt, deadline, endsAt, renewingSince, terms } = lease;
      for (const time of [deadline, endsAt, renewAt, notBefore]) {
        if (time > at) next = Math.min(next, time);
      }
      if (at >= notBefore && at >= (sent + renewAt) / 2) ripe.push(lease);
      const warnAt = renewingSince + WARN_AFTER_PATIENCES * patienceFor(terms.ttlMs);
      if (at >= warnAt) overdue.push(lease);
    }
    for (const { leases, began, scope } of this._batches) {
      // Cancel it once each lease has ended, or has been extended by a later request.
      if (!leases.some((lease) => lease.isAlive(at) && lease.sent <= began)) scope.abort(null);
    }
    if (ripe.some(({ renewAt }) => at >= renewAt)) {
      while (ripe.length > 0) this._renew(ripe.splice(0, MAX_BATCH), at);
    }
    const atRisk = overdue.map(({ lock }) => lock).filter(Boolean);
    const { log, outage } = this._cell;
    // Without an outage, the cell may have denied the renewal.
    if (overdue[0]) log.overdue(atRisk, outage.describe() || outage.describe(overdue[0].failure));
    if (this._notBefore.size > 0) this.scanBy(next);
  }

  /**
   * @param {Lease[]} leases
   * @param {number} at
   */
  async _renew(leases, at) {
    const batch = { leases, began: at, scope: new Scope() };
    const known = leases.map(({ tokens }) => [...tokens]);
    for (const lease of leases) {
      this._notBefore.set(lease, at + lease.renewEveryMs);
      lease.renewingSince = Math.min(lease.renewingSince, at);
    }
    this._batches.add(batch);
    const answer = await this._cell.ask({
      method: "POST",
      path: "/v1/renew",
      body: { sessions: leases.map(({ id }) => id) },
      ttlMs: Math.min(...leases.map(({ terms }) => terms.ttlMs)),
      isRenewal: true,
      check: (got) => checkBatch(got, leases.length),
      onFailure: (error) => leases.forEach((lease) => { lease.failure = error; }),
    }, batch.scope).catch(() => undefined); // it fails only if it is cancelled
    this._batches.delete(batch);
    answer?.results?.forEach((fields, i) => {
      const [lease, result] = [leases[i], readResult(fields, answer.sent)];
      const failure = checkRenewal(result);
      if (!failure) return lease.onAnswer(result, known[i]);
      lease.failure = failure;
      this.schedule(lease, now() + jitter(patienceFor(lease.terms.ttlMs)));
    });
  }
}

module.exports = { Renewer };

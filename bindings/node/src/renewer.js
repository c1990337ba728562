// Renews all leases of a client, with one timer and a few dedicated connections.
//
// A renewal is one attempt for one or more leases. It is "current" until its timeout. After that it
// is overdue: it continues, but its leases are due again. Only current renewals are limited in
// number, because behind a load balancer the attempts at one hung node would exhaust any limit.
"use strict";

const { setTimeout: setTimeoutOfLoading } = require("node:timers");
const { BadStatus, readAnswer, readBatch } = require("./answer.js");
const { now } = require("./clock.js");
const { Connections, HungUp, isUnconnected, lacksDescriptors } = require("./connections.js");
const { hasCode } = require("./errors.js");
const { jitter, pauseMs } = require("./pace.js");

const MAX_BATCH = 1000;
// A lease joins a batch only if its attempt timeout is at most this multiple of the first lease's,
// because a large batch may be too slow for a lease with a short TTL.
const MAX_TIMEOUT_RATIO = 4;
// Limits on current renewals. While the cell is unresponsive, more would only add handshakes.
const WIDTH = { batches: 4, singles: 64 };
const SILENT_WIDTH = { batches: 1, singles: 4 };
// Timers stop while the machine is suspended, so check the clock at least this often.
const LONGEST_SLEEP_MS = 250;
const SHORTEST_SLEEP_MS = 5; // each tick scans all leases
// A tick that is STALL_MS late means that the process was paused. Responses may be waiting unread,
// so wait CATCH_UP_MS before treating any renewal as overdue.
const STALL_MS = 50;
const CATCH_UP_MS = 20;
const PROBE_EVERY_MS = 10000;
const MAX_STRIKES = 3;
const HURRY_WITHIN_TIMEOUTS = 4;
const WARN_AFTER_TIMEOUTS = 2;
const CANCEL_AFTER_TIMEOUTS = 4;
// For how many attempt timeouts other requests pause, so that the renewer can get a file
// descriptor. A successful renewal ends the pause early.
const YIELD_FOR_TIMEOUTS = 10;

/**
 * @typedef {import("./endpoint.js").Target} Target
 * @typedef {import("./lease.js").Lease} Lease
 *
 * @typedef {object} Renewal
 * @property {import("./connections.js").Attempt} attempt
 * @property {Connections} connections the renewer's own, unless the attempt borrows a connection
 * @property {Lease[]} leases
 * @property {string[][]} tokens each lease's tokens when the attempt was sent
 * @property {boolean} isBatch
 * @property {boolean} isProbe an extra attempt that connects or tests for batch support; never
 *   current
 * @property {boolean} [isAnswered] if true, its backoff delays only its own leases
 * @property {boolean} [isUnconnected] it failed before it had a connection
 * @property {number} attemptTimeout
 * @property {number} misses the number of earlier attempts for its first lease
 * @property {number} until when it becomes overdue, or the backoff after its failure ends
 */

/**
 * Each attempt lowers a lease's priority, so that failing leases don't delay the others.
 * @param {Lease} lease
 */
const placeOf = ({ deadline, misses, attemptTimeout }) => deadline + misses * attemptTimeout;

/**
 * @param {Lease[]} batch
 * @param {Lease[]} queue
 */
function fill(batch, queue) {
  for (let i = queue.length - 1; i >= 0 && batch.length < MAX_BATCH; i--) {
    if (queue[i].attemptTimeout <= MAX_TIMEOUT_RATIO * batch[0].attemptTimeout) {
      batch.push(...queue.splice(i, 1));
    }
  }
}

class Renewer {
  /**
   * @param {import("./router.js").Router} router
   * @param {import("./credentials.js").Credentials} credentials
   * @param {import("./log.js").Log} log
   */
  constructor(router, credentials, log) {
    this._router = router;
    this._log = log;
    this._connections = new Connections(credentials, router.hint);
    /** @type {Set<Lease>} */
    this._leases = new Set();
    /** @type {Lease[]} the most urgent is last */
    this._due = [];
    /** @type {Lease[]} added to batches, to align the leases' renewal times */
    this._nearlyDue = [];
    /** @type {Set<Renewal>} */
    this._current = new Set();
    /** @type {Set<Renewal>} */
    this._underWay = new Set();
    /** @type {Target | undefined} the address that responded last, so it has an open connection */
    this._home = undefined;
    this._answeredAt = -Infinity;
    this._isSilent = false;
    this._isCatchingUp = false;
    this._isClosed = false;
    this._wakeAt = Infinity;
    this._setTimeout = setTimeout;
    this._wake = () => {};
  }

  /** @param {Lease} lease */
  add(lease) {
    if (this._isClosed) return;
    this._leases.add(lease);
    // Open the renewer's connection now, while a file descriptor is still available.
    if (this._connections.isEmpty()) {
      this._send(this._router.choose(), [lease], { isBatch: true, isProbe: true });
    }
    this.wakeBy(lease.renewAt);
  }

  /**
   * Sends the next renewals to the target, and connects now, so that they needn't wait for a
   * handshake.
   * @param {Target} target
   */
  moveTo(target) {
    if (this._home === target || this._isClosed) return;
    this._home = undefined;
    const [lease] = this._leases;
    if (lease) this._send(target, [lease], { isBatch: true, isProbe: true });
  }

  /** @param {number} time */
  wakeBy(time) {
    const at = now();
    const ms = Math.min(Math.max(time - at, SHORTEST_SLEEP_MS), LONGEST_SLEEP_MS);
    if (at + ms >= this._wakeAt && this._setTimeout === setTimeout) return;
    [this._wakeAt, this._setTimeout] = [at + ms, setTimeout];
    const wake = this._wake = () => { if (this._wake === wake && !this._isClosed) this._tick(); };
    // Use both the current setTimeout and the one from when this module was loaded, because an
    // application's test may have replaced either with a fake that never fires.
    for (const set of new Set([setTimeout, setTimeoutOfLoading])) set(wake, ms).unref();
  }

  close() {
    this._isClosed = true;
    this._due = [];
    this._connections.close();
  }

  _tick() {
    const at = now();
    this._isCatchingUp = !this._isCatchingUp && at > this._wakeAt + STALL_MS;
    this._wakeAt = Infinity;
    const next = Math.min(
      this._isCatchingUp ? at + CATCH_UP_MS : this._reviewRenewals(at), this._reviewLeases(at));
    this._startRenewals();
    if (this._leases.size + this._underWay.size + this._current.size > 0) this.wakeBy(next);
  }

  /**
   * Handles overdue renewals, cancels unneeded ones, and returns when to check again.
   * @param {number} at
   */
  _reviewRenewals(at) {
    for (const renewal of this._current) {
      if (at < renewal.until) continue;
      this._current.delete(renewal);
      if (!this._underWay.has(renewal)) continue;
      // Even a borrowed attempt closes only the renewer's idle connections. At a distant cell every
      // renewal is overdue, and each release would otherwise need a handshake.
      this._router.onOverdue(renewal.attempt, this._connections);
      this._router.outage.noteSilence(renewal.attempt.target);
      this._noteMiss(renewal);
    }
    const [oldest] = this._underWay;
    for (const { attempt, connections, leases, until, isProbe } of this._underWay) {
      // If a waiter's polls cancelled this attempt by extending the lease, the renewer would never
      // finish a handshake that takes longer than a poll, and would keep starting new ones.
      const isOldestHandshake = attempt === oldest.attempt && attempt.target.endpoint.hasTls &&
        connections.servedAt <= attempt.sent;
      const needs = (/** @type {Lease} */ lease) => lease.isAlive(at) &&
        (isOldestHandshake || (isProbe ? this._answeredAt : lease.sent) <= attempt.sent);
      if (at >= until && !leases.some(needs)) attempt.hangUp();
    }
    return Math.min(...[...this._current].map(({ until }) => until));
  }

  /**
   * Rebuilds the queues of due and nearly due leases, and returns when to check again.
   * @param {number} at
   */
  _reviewLeases(at) {
    let [next, isOverdue] = [Infinity, false];
    const atRisk = [];
    [this._due, this._nearlyDue] = [[], []];
    for (const lease of this._leases) {
      if (!lease.isAlive(at)) {
        this._leases.delete(lease);
        continue;
      }
      const { sent, renewAt, renewal, attemptTimeout } = lease;
      next = Math.min(next, lease.deadline, lease.endsAt,
        at < renewAt ? renewAt : at + attemptTimeout / 2);
      const isLate = lease.misses > 0 && at >= renewAt + WARN_AFTER_TIMEOUTS * attemptTimeout;
      if (isLate) isOverdue = true;
      // A lease that joined a failing batch will be late too.
      if (lease.lock && (isLate || lease.misses > 1)) atRisk.push(lease.lock);
      if (renewal && this._current.has(renewal)) continue;
      const delayEnd = this._recoveryDelayEnd(lease);
      if (this._reliesOnPolls(lease, at)) next = Math.min(next, lease.pollOverdueAt);
      else if (at < delayEnd) next = Math.min(next, delayEnd);
      else if (at >= renewAt) this._due.push(lease);
      else if (at >= (sent + renewAt) / 2) this._nearlyDue.push(lease);
    }
    this._due.sort((one, other) => placeOf(other) - placeOf(one));
    if (isOverdue) this._log.overdue(atRisk, this._router.describeOutage());
    return next;
  }

  /**
   * True if a waiter's renewal needn't be retried yet: its polls extend the lease, but the renewer
   * gets no responses, probably because handshakes are slow.
   * @param {Lease} lease
   * @param {number} at
   */
  _reliesOnPolls({ pollOverdueAt, renewal, sent }, at) {
    return at < pollOverdueAt && !!renewal && renewal.attempt.target.endpoint.hasTls &&
      this._connections.servedAt < sent;
  }

  /**
   * Returns the time before which the lease's renewal isn't retried, because the cell is slow after
   * an outage. No lease waits near its deadline.
   * @param {Lease} lease
   */
  _recoveryDelayEnd(lease) {
    const { renewal, deadline, attemptTimeout } = lease;
    if (!renewal || renewal.isUnconnected || !lease.isReplaceable()) return -Infinity;
    const { target, sent } = renewal.attempt;
    return Math.min(sent + this._router.delay.recoveryDelayMs(target, attemptTimeout),
      deadline - HURRY_WITHIN_TIMEOUTS * attemptTimeout);
  }

  _startRenewals() {
    while (this._due.length > 0 && !this._isClosed) {
      const [first, at] = [this._due[this._due.length - 1], now()];
      if (at < first.renewAt || first.signal.aborted) {
        this._due.pop();
        continue;
      }
      const avoided = first.renewal && first.renewal.attempt.target;
      const usual =
        this._home && this._home !== avoided ? this._home : this._router.choose(avoided);
      const mayBorrow = first.misses === 0 && !this._home && usual.endpoint.hasTls;
      const borrowed = mayBorrow ? this._findIdle(usual) : undefined;
      const target = borrowed || usual;
      const width = this._isSilent ? SILENT_WIDTH : WIDTH;
      // Count only the attempts that are younger than the next lease's attempt timeout. A lease
      // with a short TTL can't wait for the longer timeout of another lease's attempt.
      const young = [...this._current]
        .filter(({ attempt, isAnswered }) =>
          !isAnswered && at < attempt.sent + first.attemptTimeout);
      if (young.length >= (target.takesBatches ? width.batches : width.singles)) return;
      if (!this._connections.isReady()) return this.wakeBy(at);
      this._start(target, borrowed ? this._router.connections : this._connections);
    }
  }

  /**
   * Returns an address to which the other requests have an idle TLS connection. After an outage, a
   * handshake can take longer than the TTL. Retries don't borrow, because the idle connections may
   * all be dead.
   * @param {Target} usual
   */
  _findIdle(usual) {
    return [usual, ...this._router.targets()]
      .find((target) => target.endpoint.hasTls && this._router.connections.hasIdle(target));
  }

  /**
   * @param {Target} target
   * @param {Connections} connections
   */
  _start(target, connections) {
    const isBatch = target.takesBatches;
    const leases = this._due.splice(-1);
    if (isBatch) for (const queue of [this._due, this._nearlyDue]) fill(leases, queue);
    const renewal = this._send(target, leases, { isBatch, isProbe: false }, connections);
    this._current.add(renewal);
    for (const lease of leases) {
      lease.renewal = renewal;
      lease.misses += 1;
    }
    this.wakeBy(renewal.until);
    if (!isBatch && now() >= target.probedAt + PROBE_EVERY_MS) {
      target.probedAt = now(); // the node may have been upgraded
      this._send(target, leases, { isBatch: true, isProbe: true });
    }
  }

  /**
   * @param {Target} target
   * @param {Lease[]} leases
   * @param {{isBatch: boolean, isProbe: boolean}} kind
   */
  _send(target, leases, kind, connections = this._connections) {
    const [{ path, misses, deadline }] = leases;
    const attempt = connections.send(target, kind.isBatch
      ? { method: "POST", path: "/v1/renew", body: { sessions: leases.map(({ id }) => id) } }
      : { method: "POST", path: `${path}/renew`, body: {} });
    attempt.unref();
    const attemptTimeout = Math.min(...leases.map((lease) => lease.attemptTimeout));
    // Near the deadline, retry twice as fast: behind a load balancer, any attempt may hang.
    const isUrgent = deadline - attempt.sent < HURRY_WITHIN_TIMEOUTS * attemptTimeout;
    const until = attempt.sent +
      (misses > 0 ? jitter(isUrgent ? attemptTimeout / 2 : attemptTimeout) : attemptTimeout);
    const tokens = leases.map((lease) => [...lease.tokens]);
    const renewal =
      { ...kind, attempt, connections, leases, tokens, attemptTimeout, misses, until };
    this._underWay.add(renewal);
    attempt.response.then((response) => this._onResponse(renewal, response))
      .catch((error) => this._onFailure(renewal, error))
      .then(() => {
        this._underWay.delete(renewal);
        this._startRenewals();
      });
    return renewal;
  }

  /**
   * Applies each lease's result. Throws if no lease was either renewed or reported lost.
   * @param {Renewal} renewal
   * @param {import("./connections.js").Response} response
   */
  _onResponse(renewal, response) {
    const { attempt, attempt: { target }, leases, tokens, isBatch, isProbe } = renewal;
    const { checkId } = this._router;
    const results = isBatch
      ? readBatch(response, leases.length, checkId) : [readAnswer("POST", response, checkId)];
    if (!results) {
      this._current.delete(renewal);
      for (const lease of leases) if (lease.renewal === renewal) lease.renewal = undefined;
      return this._useSingles(target);
    }
    if (isBatch) [target.takesBatches, target.strikes] = [true, 0];
    // Only leaseNotFound is final. After another rejection, a retry elsewhere may succeed.
    const refused = results.filter((result, i) => {
      const settles = !result.error || hasCode(result.error, "leaseNotFound");
      if (settles) leases[i].onAnswer(result, tokens[i]);
      else leases[i].failure = result.error;
      return !settles;
    });
    const settlesAny = refused.length < results.length;
    renewal.isAnswered = settlesAny || hasCode(refused[0].error, "permissionDenied");
    if (!settlesAny) throw refused[0].error;
    [this._answeredAt, this._isSilent] = [now(), false];
    const isPreferred = this._router.onAnswer(attempt, true);
    if (isPreferred && renewal.connections === this._connections) this._home = target;
    this._router.stopYielding();
    if (isProbe && !isBatch && ++target.strikes >= MAX_STRIKES) this._useSingles(target);
    if (refused.length > 0) this._pause(renewal);
    else this._current.delete(renewal);
  }

  /**
   * @param {Renewal} renewal
   * @param {Error & {code?: string}} error
   */
  _onFailure(renewal, error) {
    const { attempt, leases, isBatch, isProbe } = renewal;
    if (isProbe || error instanceof HungUp || this._isClosed) return;
    renewal.isUnconnected = isUnconnected(error);
    if (renewal.isAnswered === undefined) for (const lease of leases) lease.failure = error;
    this._router.onFailure(attempt, error, renewal.connections);
    this._noteMiss(renewal);
    this._pause(renewal);
    if (lacksDescriptors(error) && !this._router.isYielding()) {
      this._router.yieldToRenewer(YIELD_FOR_TIMEOUTS * renewal.attemptTimeout);
    } else if (lacksDescriptors(error)) {
      this._connections.closeIdle();
      for (const { attempt: old, attemptTimeout } of this._underWay) {
        if (now() >= old.sent + CANCEL_AFTER_TIMEOUTS * attemptTimeout) old.hangUp();
      }
    }
    // A proxy's rejection of batches may look like an outage. If an unbatched renewal then
    // succeeds, the failure was probably a rejection.
    if (isBatch && (error.code === "ECONNRESET" || error instanceof BadStatus)) {
      this._send(attempt.target, [leases[0]], { isBatch: false, isProbe: true });
    }
  }

  /** @param {Renewal} renewal */
  _noteMiss({ attempt, isAnswered }) {
    if (this._home === attempt.target) this._home = undefined;
    if (!isAnswered && this._answeredAt <= attempt.sent) this._isSilent = true;
  }

  /**
   * Backs off after a failure. The renewal stays in the set of current ones until the backoff ends,
   * so its leases aren't retried before then.
   * @param {Renewal} renewal
   */
  _pause(renewal) {
    renewal.until = now() + pauseMs(renewal.misses, renewal.attemptTimeout);
    this.wakeBy(renewal.until);
  }

  /** @param {Target} target */
  _useSingles(target) {
    [target.takesBatches, target.probedAt] = [false, now()];
    this.wakeBy(now());
  }
}

module.exports = { Renewer };

// Slows down the retries in an outage. Each retry may cost a node a TLS handshake, and the
// handshakes of many clients would keep the cell from recovering.
"use strict";

const { now } = require("./clock.js");
const { FIRST_PAUSE_MS, SHORT_WAIT_MS, attemptTimeoutMs, jitter } = require("./pace.js");

const LONGEST_DELAY_MS = 8000;
// How long after a failed attempt other requests inherit its delay. It exceeds LONGEST_DELAY_MS.
const DELAY_LASTS_MS = 10000;
// A lease with a short TTL can expire in a normal failover, which must not delay the retries.
const USUAL_FAILOVER_MS = 1000;
// A call's delay ends before its time limit, by this much for each address of a majority, because
// the others may be hung. It is then at most LAST_ATTEMPTS_EVERY_MS.
const LAST_ATTEMPT_TAKES_MS = 1000;
const LAST_ATTEMPTS_EVERY_MS = 600;
// For RECOVERY_LASTS_MS after a delay last took effect, a retry over TLS waits for a multiple of
// the latest response time, up to a multiple of the attempt timeout.
const RECOVERY_LASTS_MS = 60000;
const RECOVERY_RESPONSE_TIMES = 4;
const RECOVERY_TIMEOUTS = 5;

/**
 * The longest retry delay of a client's requests since the cell last responded. Requests inherit
 * it. Otherwise a loop that starts new requests, as lead() does, would reset it.
 */
class OutageDelay {
  constructor() {
    /** @type {Set<Backoff>} those with a delay */
    this.backoffs = new Set();
    /** When a delay last took effect. */
    this.delayedAt = -Infinity;
    this._delayMs = 0;
    this._raisedAt = -Infinity;
    this._responseMs = 0; // of the latest response; it counts for DELAY_LASTS_MS
    this._respondedAt = -Infinity;
  }

  /**
   * Returns the longer of the given and the shared delay, and makes it the shared one.
   * @param {number} delayMs
   */
  raise(delayMs) {
    const sharedMs = now() < this._raisedAt + DELAY_LASTS_MS ? this._delayMs : 0;
    [this._delayMs, this._raisedAt] = [Math.max(delayMs, sharedMs), now()];
    return this._delayMs;
  }

  /**
   * Ends the requests' current delays only after a timely response, because their retries would
   * slow down an overloaded cell further. Ignores the response time of a long poll, which the node
   * may have held for any part of the wait.
   * @param {import("./connections.js").Attempt} attempt
   */
  onAnswer({ sent, waitMs, hasMissed }) {
    this._delayMs = 0;
    if (!hasMissed) this.endAll();
    if (waitMs > SHORT_WAIT_MS) return;
    this._respondedAt = now();
    this._responseMs = this._respondedAt - sent - waitMs;
  }

  /**
   * Returns how long the retry of an attempt at the target waits for a cell that is slow after an
   * outage, or 0. If every attempt is overdue, the handshakes of the first retries alone can keep
   * the cell that slow.
   * @param {import("./endpoint.js").Target} target
   * @param {number} timeoutMs the attempt timeout
   */
  recoveryDelayMs(target, timeoutMs) {
    const delayMs = RECOVERY_RESPONSE_TIMES * this._responseMs;
    const applies = delayMs > timeoutMs && target.endpoint.hasTls &&
      now() < this.delayedAt + RECOVERY_LASTS_MS && now() < this._respondedAt + DELAY_LASTS_MS;
    return applies ? Math.min(delayMs, RECOVERY_TIMEOUTS * timeoutMs) : 0;
  }

  /** True if the cell may still be recovering, and can't spare a handshake. */
  isRecent() {
    return now() < this.delayedAt + DELAY_LASTS_MS;
  }

  endAll() {
    for (const backoff of this.backoffs) backoff.end();
  }
}

/** The retry delay of one request. */
class Backoff {
  /**
   * @param {OutageDelay} shared
   * @param {import("./race.js").Request} request
   * @param {number} limit when the call gives up, or Infinity
   * @param {(until: number) => void} onEnd is called when the delay ends early
   */
  constructor(shared, request, limit, onEnd) {
    /** No attempt starts before this time. */
    this.until = -Infinity;
    this._shared = shared;
    this._request = request;
    this._limit = limit;
    this._onEnd = onEnd;
    this._delayMs = 0;
  }

  /**
   * Doubles the delay after an attempt that is overdue or has failed. The delay takes effect once
   * it exceeds the attempt timeout, so the first retries, which a failover needs, don't wait.
   * @param {import("./connections.js").Attempt} attempt
   * @param {boolean} isOverdue
   * @param {number} addresses how many the client has
   */
  double({ target, sent, waitMs, isHinted }, isOverdue, addresses) {
    const { ttlMs, frees } = this._request;
    if (isHinted || (frees && now() < frees.deadline)) return;
    const timeoutMs = attemptTimeoutMs(ttlMs);
    let leastMs = isOverdue ? timeoutMs / 8 : FIRST_PAUSE_MS;
    // An expired lease's renewals have been failing for over half its TTL.
    if (frees) leastMs = Math.max(leastMs, ttlMs / 2 - USUAL_FAILOVER_MS);
    const isFirstRetry = this._delayMs === 0 && !frees;
    this._delayMs =
      this._shared.raise(Math.min(Math.max(2 * this._delayMs, leastMs), LONGEST_DELAY_MS));
    this._shared.backoffs.add(this);
    // An inherited delay may be from an outage that has ended, so the first retry neither waits for
    // it nor doubles it. Otherwise each new request would double the shared delay at once.
    if (isFirstRetry) this._delayMs = leastMs;
    let until = -Infinity;
    if (this._delayMs > timeoutMs) {
      this._shared.delayedAt = now();
      until = sent + jitter(this._delayMs);
    }
    const recoveryMs = this._shared.recoveryDelayMs(target, timeoutMs);
    if (recoveryMs > 0) until = Math.max(until, Math.min(now(), sent + waitMs) + recoveryMs);
    const lastFrom = this._limit - (Math.floor(addresses / 2) + 1) * LAST_ATTEMPT_TAKES_MS;
    const soon = sent + Math.min(LAST_ATTEMPTS_EVERY_MS, (this._limit - sent) / 2);
    this.until = Math.min(until, Math.max(lastFrom, soon));
  }

  /** Starts over. The jitter keeps all requests from retrying at once. */
  end() {
    this.forget();
    this._delayMs = 0;
    this.until = Math.min(this.until, now() + jitter(attemptTimeoutMs(this._request.ttlMs)));
    this._onEnd(this.until);
  }

  forget() {
    this._shared.backoffs.delete(this);
  }
}

module.exports = { Backoff, LONGEST_DELAY_MS, OutageDelay };

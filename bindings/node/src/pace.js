// How soon one try follows another.
"use strict";

const { now } = require("./clock.js");

/** An acquire's first request waits only so long, so a silent node doesn't delay a free lock. */
const SHORT_WAIT_MS = 100;
const FIRST_PAUSE_MS = 10;
const MAX_RETRIES = 32;
const RETRY_EVERY_MS = 100;

/**
 * After one beat without an answer, a try is overdue.
 * @param {number} ttlMs
 */
const beatMs = (ttlMs) => Math.min(ttlMs / 20, 1000);

/**
 * The beat of a race's first attempt. At the pace of a short TTL, every commit of a distant cell
 * would be overdue, which drops the leader hint. Without a hint, as behind a load balancer, the
 * attempt may have reached a frozen follower, so the retry must not be delayed.
 * @param {number} ttlMs
 * @param {boolean} hasHint
 */
const firstBeatMs = (ttlMs, hasHint) => (hasHint ? Math.max(beatMs(ttlMs), 500) : beatMs(ttlMs));

/**
 * At a fixed beat, a round-robin balancer may give every try to the same silent node.
 * @param {number} ms
 */
const jitter = (ms) => ms * (1 + Math.random()) / 2;

/**
 * The pause after a try that has failed.
 * @param {number} earlierTries
 * @param {number} beat
 */
const pauseMs = (earlierTries, beat) =>
  jitter(Math.min(FIRST_PAUSE_MS * 2 ** earlierTries, beat));

/**
 * A retry may need a handshake, and thousands of those would delay the renewals. Each timely
 * answer pays for one retry, so the budget hardly slows a client of which only some tries hang.
 */
class RetryBudget {
  constructor() {
    this._left = MAX_RETRIES;
    this._countedAt = now();
  }

  earn() {
    this._left += 1;
  }

  spend() {
    const at = now();
    this._left = Math.min(this._left + (at - this._countedAt) / RETRY_EVERY_MS, MAX_RETRIES);
    this._countedAt = at;
    if (this._left < 1) return false;
    this._left -= 1;
    return true;
  }
}

module.exports = { RetryBudget, SHORT_WAIT_MS, beatMs, firstBeatMs, jitter, pauseMs };

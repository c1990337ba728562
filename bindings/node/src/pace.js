// Timeouts and backoff for the attempts of a request.
"use strict";

const { now } = require("./clock.js");

/** The wait of an acquire's first request. It is short, so a hung node is detected quickly. */
const SHORT_WAIT_MS = 100;
const FIRST_PAUSE_MS = 10;
const MAX_RETRIES = 32;
const RETRY_EVERY_MS = 100;
const SLOW_LINK_BYTES_PER_MS = 250; // 2 Mbit/s

/**
 * Returns how long an attempt may go without a response before it is overdue.
 * @param {number} ttlMs
 */
const attemptTimeoutMs = (ttlMs) => Math.min(ttlMs / 20, 1000);

/**
 * Returns the timeout of a request's first attempt. With a leader hint it is at least 500 ms.
 * Otherwise, with a short TTL, every commit in a distant cell would be overdue, and the client
 * would drop the hint. Without a hint there is no such minimum, because the attempt may have
 * reached a hung follower, and must then be retried soon.
 * @param {number} ttlMs
 * @param {boolean} hasHint
 */
const firstAttemptTimeoutMs = (ttlMs, hasHint) =>
  (hasHint ? Math.max(attemptTimeoutMs(ttlMs), 500) : attemptTimeoutMs(ttlMs));

/**
 * Returns how long a body takes to send on a low-bandwidth link. A client can't see that progress,
 * because the kernel buffers the body.
 * @param {object} body
 */
const uploadMs = (body) => Math.floor(JSON.stringify(body).length / SLOW_LINK_BYTES_PER_MS);

/**
 * Randomizes a delay, so that round-robin balancing can't always pick the same hung node.
 * @param {number} ms
 */
const jitter = (ms) => ms * (1 + Math.random()) / 2;

/**
 * Returns the exponential backoff between a failed attempt and the next one.
 * @param {number} earlierAttempts
 * @param {number} timeout
 */
const pauseMs = (earlierAttempts, timeout) =>
  jitter(Math.min(FIRST_PAUSE_MS * 2 ** earlierAttempts, timeout));

/**
 * A token bucket that limits retries, whose handshakes would delay the renewals. Each timely
 * response earns one retry, so the budget hardly slows a client if only some attempts hang.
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

module.exports = {
  FIRST_PAUSE_MS, RetryBudget, SHORT_WAIT_MS, attemptTimeoutMs, firstAttemptTimeoutMs, jitter,
  pauseMs, uploadMs,
};

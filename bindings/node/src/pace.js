// Timeouts and pauses for the attempts of a request.
"use strict";

/** The wait of an acquire's first request. It is short, so a hung node is detected quickly. */
const SHORT_WAIT_MS = 100;
const LONGEST_WAIT_MS = 5000;
const FIRST_PAUSE_MS = 10;
const SLOW_LINK_BYTES_PER_MS = 250; // 2 Mbit/s

/**
 * Returns the unit of a request's timeouts.
 * @param {number} ttlMs
 */
const patienceFor = (ttlMs) => Math.min(ttlMs / 20, 1000);

/**
 * Returns how long a body takes to send on a low-bandwidth link. A client can't see that progress,
 * because the kernel buffers the body.
 * @param {number} bytes
 */
const uploadMs = (bytes) => Math.floor(bytes / SLOW_LINK_BYTES_PER_MS);

/**
 * Takes up to half off a pause, so that many clients don't act in step.
 * @param {number} ms
 */
const jitter = (ms) => ms * (1 + Math.random()) / 2;

/**
 * Returns the pause after so many failures in a row, without jitter.
 * @param {number} failures
 * @param {number} longestMs
 */
const pauseAfter = (failures, longestMs) =>
  Math.min(FIRST_PAUSE_MS * 2 ** Math.max(failures - 1, 0), longestMs);

module.exports = { LONGEST_WAIT_MS, SHORT_WAIT_MS, jitter, patienceFor, pauseAfter, uploadMs };

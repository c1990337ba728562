// A monotonic clock that keeps running while the machine is suspended, as leases do.
"use strict";

const { uptime } = require("node:os");
const { performance } = require("node:perf_hooks"); // tests may fake the global object

const NOISE_MS = 20;

const bootMs = uptime() * 1000 - performance.now();
let wallOffsetMs = Date.now() - performance.now();
let sleptMs = 0;

/** Returns the time in milliseconds. */
function now() {
  const awakeMs = performance.now();
  const offsetMs = Date.now() - awakeMs;
  // The wall clock jumped. The uptime shows whether the machine was suspended or the clock set.
  if (Math.abs(offsetMs - wallOffsetMs) > NOISE_MS) {
    wallOffsetMs = offsetMs;
    sleptMs = Math.max(sleptMs, uptime() * 1000 - performance.now() - bootMs);
  }
  return awakeMs + sleptMs;
}

module.exports = { now };

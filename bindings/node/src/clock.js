// A monotonic clock that goes on while the machine sleeps, as the cell's leases do.
"use strict";

const { uptime } = require("node:os");
const { performance } = require("node:perf_hooks"); // fake timers replace the global one

const NOISE_MS = 20;

const bootMs = uptime() * 1000 - performance.now();
let wallOffsetMs = Date.now() - performance.now();
let sleptMs = 0;

/** In milliseconds. */
function now() {
  const awakeMs = performance.now();
  const offsetMs = Date.now() - awakeMs;
  // The wall clock has jumped: the machine slept, or somebody set it. The uptime tells which.
  if (Math.abs(offsetMs - wallOffsetMs) > NOISE_MS) {
    wallOffsetMs = offsetMs;
    sleptMs = Math.max(sleptMs, uptime() * 1000 - performance.now() - bootMs);
  }
  return awakeMs + sleptMs;
}

module.exports = { now };

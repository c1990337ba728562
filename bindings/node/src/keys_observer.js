// Follows the keys under a prefix, for an observer.
"use strict";

const { sleep } = require("./abort.js");
const { now } = require("./clock.js");
const { Mirror } = require("./mirror.js");
const { LONGEST_PAUSE_MS, ObserverReads } = require("./observer.js");
const { pauseMs } = require("./pace.js");

/**
 * @typedef {import("../index").KeyValue} KeyValue
 * @typedef {import("./abort.js").Parent} Parent
 */

/**
 * A revision identifies one put of one key, so the names and values needn't be compared.
 * @param {KeyValue[]} keys
 * @param {KeyValue[]} others
 */
const areSame = (keys, others) => keys.length === others.length &&
  keys.every((each, i) => each === others[i] || each.revision === others[i].revision);

/**
 * Yields the keys, and again whenever they have changed. Each array belongs to the caller.
 * @param {import("./cell.js").Cell} cell
 * @param {string} prefix
 * @param {Parent[]} signals
 */
async function* followKeys(cell, prefix, signals) {
  const reads = new ObserverReads(cell, prefix);
  const mirror =
    new Mirror(prefix, (fields) => reads.read({ ...fields, isAboutKeys: true }, signals), signals);
  await mirror.load();
  for (;;) {
    const reported = [...mirror.keys];
    yield [...reported];
    cell.waiters.add(mirror);
    try {
      for (let earlyResponses = 0; areSame(reported, mirror.keys);) {
        const waitMs = await cell.nextWaitMs(mirror, Infinity, Infinity, signals);
        const began = now();
        const hadEvents = await mirror.follow(waitMs);
        if (hadEvents || now() >= began + waitMs) earlyResponses = 0;
        else await sleep(pauseMs(earlyResponses++, LONGEST_PAUSE_MS), signals);
      }
    } finally {
      cell.waiters.delete(mirror);
    }
  }
}

module.exports = { followKeys };

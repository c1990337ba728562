// Follows the keys under a prefix, for an observer.
"use strict";

const { now } = require("./clock.js");
const { Mirror } = require("./mirror.js");
const { ObserverReads, pauseAfterFutile } = require("./observer.js");
const { LONGEST_WAIT_MS } = require("./pace.js");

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
  const mirror = new Mirror(prefix, (fields) => reads.read(fields, signals), signals);
  await mirror.load();
  for (;;) {
    const reported = [...mirror.keys];
    yield [...reported];
    for (let earlyResponses = 0; areSame(reported, mirror.keys);) {
      const began = now();
      const hadEvents = await mirror.follow();
      if (hadEvents || now() >= began + LONGEST_WAIT_MS) earlyResponses = 0;
      else await pauseAfterFutile(++earlyResponses, signals);
    }
  }
}

module.exports = { followKeys };

// Follows the keys under a prefix, for an observer.
"use strict";

const { scoped, sleep } = require("./abort.js");
const { OtherCell, isNodesOwn } = require("./answer.js");
const { LONGEST_DELAY_MS } = require("./backoff.js");
const { OPEN_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { unavailable } = require("./errors.js");
const { Mirror } = require("./mirror.js");
const { LONGEST_PAUSE_MS, ObserverReads } = require("./observer.js");
const { pauseMs } = require("./pace.js");

/**
 * @typedef {import("../index").KeyValue} KeyValue
 * @typedef {import("./abort.js").Parent} Parent
 */

/**
 * Fails once only other cells have responded for OPEN_WITHIN_MS, as after a restore. A client never
 * switches cells, so the observer would otherwise stay silent for ever.
 * @param {ObserverReads} reads
 * @param {import("./observer.js").ReadFields} fields
 * @param {Parent[]} signals
 */
function readUnlessReplaced(reads, fields, signals) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  let failsAt = Infinity;
  return scoped(signals, (scope) => {
    const onFailure = (/** @type {Error} */ error) => {
      if (error instanceof OtherCell) {
        failsAt = Math.min(failsAt, now() + OPEN_WITHIN_MS);
        // The timer starts only when the backoff may delay the next response beyond the limit. One
        // stray response at the start of an outage therefore doesn't stop the observer.
        if (timer || failsAt - now() > LONGEST_DELAY_MS) return;
        timer = setTimeout(() => scope.abort(unavailable(error)), Math.max(failsAt - now(), 0));
      } else if (isNodesOwn(error)) { // the client's own cell still exists, but may have no leader
        clearTimeout(timer);
        [timer, failsAt] = [undefined, Infinity];
      }
    };
    return reads.read({ ...fields, isAboutKeys: true, onFailure }, [scope]);
  }).finally(() => clearTimeout(timer));
}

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
    new Mirror(prefix, (fields) => readUnlessReplaced(reads, fields, signals), signals);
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

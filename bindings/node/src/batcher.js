// Combines the first attempts of concurrent acquires and releases in one POST /v1/batch.
//
// A batch collects the changes of one turn of the event loop, and never waits for a timer or for a
// response. Each change's Race treats the batch as its first attempt, and retries separately.
"use strict";

const { Buffer } = require("node:buffer");
const { setImmediate } = require("node:timers");
const { splitBatch } = require("./answer.js");
const { now } = require("./clock.js");
const { captureContext } = require("./context.js");

const MAX_ALONE = 4; // up to this many first attempts in flight are sent unbatched
const MAX_CHANGES = 64;
const MAX_BYTES = 64 << 10;
const PAUSE_AFTER_REFUSAL_MS = 10000;

/**
 * @typedef {import("./race.js").Race} Race
 *
 * @typedef {object} Entry A change that waits for its batch.
 * @property {Race} race
 * @property {string} json
 * @property {number} bytes
 * @property {(work: () => void) => void} asCaller
 */

class Batcher {
  /** @param {import("./router.js").Router} router */
  constructor(router) {
    this._router = router;
    this._inBackground = captureContext();
    /** @type {Set<Race>} the races in their first attempt, batched or not */
    this._inFlight = new Set();
    /** @type {Map<Race, Entry>} */
    this._pending = new Map();
    this._isScheduled = false;
  }

  /**
   * Offers a change for batching. Returns false if the race must send its first attempt alone.
   * @param {Race} race
   * @param {object} change an element of the batch's `changes`
   */
  offer(race, change) {
    this._inFlight.add(race);
    if (this._inFlight.size <= MAX_ALONE) return false;
    if (now() < this._router.chooseFirst().refusedChangesAt + PAUSE_AFTER_REFUSAL_MS) return false;
    const json = JSON.stringify(change);
    const bytes = Buffer.byteLength(json);
    if (bytes > MAX_BYTES) return false;
    this._pending.set(race, { race, json, bytes, asCaller: captureContext() });
    if (!this._isScheduled) this._inBackground(() => setImmediate(() => this._flush()));
    this._isScheduled = true;
    return true;
  }

  /** @param {Race} race has finished its first attempt, or its caller has given up */
  forget(race) {
    this._inFlight.delete(race);
    this._pending.delete(race);
  }

  _flush() {
    this._router.connections.whenReady(() => {
      const entries = this._takeBatch();
      if (entries.length > 1) this._send(entries);
      else for (const { race, asCaller } of entries) asCaller(() => race.sendAlone());
      if (this._pending.size > 0) this._flush();
      else this._isScheduled = false;
    });
  }

  _takeBatch() {
    const entries = [];
    let bytes = 0;
    for (const entry of this._pending.values()) {
      bytes += entry.bytes;
      if (entries.length === MAX_CHANGES || bytes > MAX_BYTES) break;
      entries.push(entry);
      this._pending.delete(entry.race);
    }
    return entries;
  }

  /** @param {Entry[]} entries */
  _send(entries) {
    const body = `{"changes":[${entries.map(({ json }) => json).join()}]}`;
    const attempt = this._router.sendFirst({ method: "POST", path: "/v1/batch", body });
    attempt.isBatch = true;
    attempt.users = entries.length;
    const results = attempt.response.then((response) => {
      const split = splitBatch(response, entries.length, this._router.checkId);
      if (!split) attempt.target.refusedChangesAt = now(); // by a proxy
      return split;
    });
    entries.forEach(({ race, asCaller }, i) =>
      asCaller(() => race.follow(attempt, results.then((split) => split && split[i]))));
  }
}

module.exports = { Batcher };

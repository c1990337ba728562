// Reads and observes the leader of an election. Neither operation needs a session.
"use strict";

const { Buffer } = require("node:buffer");
const { now } = require("./clock.js");
const { holderOf, lockRequest, readLock } = require("./describe.js");
const { hasCode } = require("./errors.js");
const { ObserverReads, checkPage, makeObserver, pauseAfterFutile } = require("./observer.js");
const { readSignal } = require("./options.js");
const { LONGEST_WAIT_MS } = require("./pace.js");

const MAX_EVENTS = 16; // events only trigger a read of the lock, and may carry large values

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./cell.js").Cell} Cell
 * @typedef {import("../index").ReadOptions} ReadOptions
 */

/** @param {Answer} lock */
function leaderOf({ error, kind, holders = [], value, valueBase64 }) {
  if (error) throw error;
  if (kind !== "election" || holders.length === 0) return null;
  const { token, owner } = holderOf(holders[0]);
  const valueBytes = valueBase64 ? Buffer.from(valueBase64, "base64") : Buffer.from(value || "");
  return { value: valueBytes.toString(), valueBytes, token, owner };
}

/**
 * @param {Cell} cell
 * @param {string} name
 * @param {import("./abort.js").Parent[]} signals
 */
async function leader(cell, name, signals) {
  return leaderOf(await readLock(cell, name, signals));
}

/**
 * The reads of one observer. They are linearizable, and each begins after the previous one has
 * completed, so no read shows an older term than an earlier one did.
 */
class Watch {
  /**
   * @param {Cell} cell
   * @param {string} name
   * @param {import("./abort.js").Parent[]} signals
   */
  constructor(cell, name, signals) {
    this._lockRequest = lockRequest(name);
    this._name = encodeURIComponent(name);
    this._reads = new ObserverReads(cell, name);
    this._signals = signals;
    /** @type {string | undefined} the last read of the lock reflects all events up to this one */
    this._cursor = undefined;
    this._earlyResponses = 0;
  }

  async readLeader() {
    // Take the cursor from a key listing. The lock's own revision may have been compacted.
    if (this._cursor === undefined) {
      const path = `/v1/keys?prefix=${this._name}&limit=1`;
      const { error, revision } = await this._read({ path, check: checkPage("revision") });
      if (error) throw error;
      this._cursor = revision;
    }
    return leaderOf(await this._read(this._lockRequest));
  }

  /** Resolves when the lock may have changed. */
  async waitForChange() {
    for (let hasEvents = false; !hasEvents && this._cursor !== undefined;) {
      hasEvents = await this._poll();
    }
  }

  async _poll() {
    const path = `/v1/events?name=${this._name}&after=${this._cursor}&limit=${MAX_EVENTS}`;
    const began = now();
    const { error, items = [], upto, more } =
      await this._read({ path, waitMs: LONGEST_WAIT_MS, check: checkPage("upto") });
    if (error && !hasCode(error, "compacted")) throw error;
    // After the cursor 0 of an empty cell, a node omits compacted events without an error.
    const mayHaveGap = error || (this._cursor === "0" && upto !== "0");
    // Only the current state matters, so a new cursor also skips any backlog.
    this._cursor = mayHaveGap || more ? undefined : upto;
    if (items.length > 0 || now() >= began + LONGEST_WAIT_MS) this._earlyResponses = 0;
    else await pauseAfterFutile(++this._earlyResponses, this._signals);
    return items.length > 0;
  }

  /** @param {import("./observer.js").ReadFields} fields */
  _read(fields) {
    return this._reads.read(fields, this._signals);
  }
}

/**
 * @param {Cell} cell
 * @param {string} name
 * @param {ReadOptions} options
 * @param {import("./abort.js").Scope} closing aborts when the client closes
 * @returns {import("../index").Observer}
 */
function observe(cell, name, options, closing) {
  return makeObserver(async function* (returning) {
    const watch = new Watch(cell, name, [returning, readSignal(options), closing]);
    for (let last; ; await watch.waitForChange()) {
      const current = await watch.readLeader();
      const state = current && `${current.token} ${current.valueBytes.toString("base64")}`;
      if (state !== last) yield current;
      last = state;
    }
  });
}

module.exports = { leader, observe };

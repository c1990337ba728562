// Reads and observes the leader of an election. Neither operation needs a session.
"use strict";

const { Buffer } = require("node:buffer");
const { sleep } = require("./abort.js");
const { now } = require("./clock.js");
const { holderOf, lockRequest, readLock } = require("./describe.js");
const { hasCode } = require("./errors.js");
const { LONGEST_PAUSE_MS, ObserverReads, checkPage, makeObserver } = require("./observer.js");
const { readSignal } = require("./options.js");
const { pauseMs } = require("./pace.js");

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
 * Returns the leader's token, or 0 unless the lock is an election with a leader.
 * @param {Answer} lock
 */
const termOf = ({ kind, holders: [holder] = [] }) =>
  BigInt(kind === "election" && holder ? holder.token : 0);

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
    this._cell = cell;
    this._lockRequest = lockRequest(name);
    this._name = encodeURIComponent(name);
    this._reads = new ObserverReads(cell, name);
    this._signals = signals;
    /** @type {string | undefined} the last read of the lock reflects all events up to this one */
    this._cursor = undefined;
    this._newestTerm = 0n;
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
    const { path } = this._lockRequest;
    const lock = await this._read({ path, check: (answer) => this._checkLock(answer) });
    this._newestTerm = termOf(lock) || this._newestTerm;
    return leaderOf(lock);
  }

  /** Resolves when the lock may have changed. */
  async waitForChange() {
    this._cell.waiters.add(this);
    try {
      for (let hasEvents = false; !hasEvents && this._cursor !== undefined;) {
        hasEvents = await this._poll();
      }
    } finally {
      this._cell.waiters.delete(this);
    }
  }

  /**
   * Rejects a response with an older term than one already seen. Without the Holdfast-Cell header,
   * a response may come from a restored copy of the cell.
   * @param {Answer} lock
   */
  _checkLock(lock) {
    const [term, { check }] = [termOf(lock), this._lockRequest];
    if (term && term < this._newestTerm) {
      return new Error("the response is stale: it shows an earlier leader");
    }
    return check && check(lock);
  }

  async _poll() {
    const waitMs = await this._cell.nextWaitMs(this, Infinity, Infinity, this._signals);
    const path = `/v1/events?name=${this._name}&after=${this._cursor}&limit=${MAX_EVENTS}`;
    const began = now();
    const { error, items = [], upto, more } =
      await this._read({ path, waitMs, check: checkPage("upto") });
    if (error && !hasCode(error, "compacted")) throw error;
    // After the cursor 0 of an empty cell, a node omits compacted events without an error.
    const mayHaveGap = error || (this._cursor === "0" && upto !== "0");
    // Only the current state matters, so a new cursor also skips any backlog.
    this._cursor = mayHaveGap || more ? undefined : upto;
    if (items.length > 0 || now() >= began + waitMs) this._earlyResponses = 0;
    else await sleep(pauseMs(this._earlyResponses++, LONGEST_PAUSE_MS), this._signals);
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

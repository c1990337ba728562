// Waits for every address to report its cell, before the client's first lock or read. Two cells
// could grant the same lock, so a client that finds two uses neither.
"use strict";

const { CopiedCell, NO_CELL, OtherCell } = require("./answer.js");
const { now } = require("./clock.js");

// Upper bounds on how long an unresponsive address delays the client's first lock.
const WITHIN_MS = 3000;
// Applies once a node reports at least as many members as the client has addresses.
const WITH_MEMBERS_MS = 1000;
// Applies once a majority of the addresses have reported the expected cell.
const AFTER_A_MAJORITY_MS = 250;

/**
 * Returns true if one cell was restored from the other, or both from a third.
 * @param {string} one
 * @param {string} other
 */
const areCopies = (one, other) => one.slice(0, 8) === other.slice(0, 8);

/**
 * @param {string} one
 * @param {string} other
 */
function twoCells(one, other) {
  const problem = `the endpoints belong to two cells, ${one} and ${other}`;
  return areCopies(one, other)
    ? new CopiedCell(`${problem}: one is a copy, so list only the newer one's nodes, and make a ` +
      "new client to switch")
    : new OtherCell(
      `${problem}: stop the unwanted cell, or make a new client if the cell was replaced`);
}

class Survey {
  /**
   * @param {import("./streams.js").Streams} set
   * @param {string} id the cell that has responded in that set
   */
  constructor(set, id) {
    this.set = set;
    this._id = id;
    this._endsAt = now() + WITHIN_MS;
    /** @type {Promise<Error | undefined>} */
    this.outcome = new Promise((resolve) => { this._resolve = resolve; });
  }

  /** @param {number} at */
  review(at) {
    const { addresses, streams, cell } = this.set;
    const known = new Set(addresses.filter(({ failure }) => failure));
    const agreeing = new Set();
    for (const { address, state } of streams.filter((stream) => stream.takesRequests())) {
      if (address.isDropped) continue;
      known.add(address);
      if (state.cell === NO_CELL || cell.checkFamily(state.cell)) continue;
      if (state.cell !== this._id) return this._finish(twoCells(this._id, state.cell));
      const leftMs = 2 * agreeing.add(address).size > addresses.length ? AFTER_A_MAJORITY_MS
        : state.members >= addresses.length ? WITH_MEMBERS_MS : Infinity;
      this._endsAt = Math.min(this._endsAt, at + leftMs);
    }
    if (known.size === addresses.length || this.set.isDue(at, this._endsAt)) this._finish();
  }

  /** @param {Error} [error] */
  _finish(error) {
    this.set.cell.survey = undefined;
    if (!error) this.set.cell.id = this._id;
    this._resolve?.(error);
  }
}

module.exports = { Survey, twoCells };

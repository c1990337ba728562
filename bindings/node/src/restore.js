// Tells a restore of the client's cell from an older copy, such as the cell from which the client's
// own was restored. Their IDs look alike, but only a restore has a higher revision.
"use strict";

const { CopiedCell, RestoredCell } = require("./answer.js");
const { now } = require("./clock.js");
const { STATUS, WITHIN_MS, statusIn, twoCells } = require("./survey.js");

class RestoreCheck {
  /** @param {import("./connections.js").Connections} connections */
  constructor(connections) {
    this._connections = connections;
    /** A revision of the client's own cell, or 0 if none is known. */
    this._ownRevision = 0n;
    /** The ID of the latest copy that has shown a higher revision, or empty. */
    this._id = "";
    /** The earliest time for the next status request. */
    this._nextAt = -Infinity;
  }

  /** @param {string} number a lease ID of the client's own cell: the revision that opened it */
  noteOwnLease(number = "") {
    if (/^[0-9a-f]+$/.test(number)) this._ownRevision = BigInt(`0x${number}`);
  }

  /**
   * Returns the error for a response from another cell.
   * @param {string} own the cell to which the client is bound
   * @param {string} other
   */
  notOwnCell(own, other) {
    if (other !== this._id) return twoCells(own, other);
    return new RestoredCell(`the cell was restored: this client uses cell ${own}, but a node ` +
      `belongs to cell ${other}, so restart the program or make a new client`, other);
  }

  /**
   * Asks the address for its revision, if it belongs to a copy that isn't known to be a restore.
   * @param {import("./endpoint.js").Target} target
   * @param {Error} error
   */
  onFailure(target, error) {
    if (!(error instanceof CopiedCell) || error instanceof RestoredCell) return;
    if (!this._ownRevision || now() < this._nextAt) return;
    this._nextAt = now() + WITHIN_MS;
    // Without a usable status, the copy counts as an unrelated cell until a later request succeeds.
    this._ask(target, error.id).catch(() => {});
  }

  /**
   * @param {import("./endpoint.js").Target} target
   * @param {string} id
   */
  async _ask(target, id) {
    const { response, hangUp } = this._connections.send(target, STATUS);
    const timer = setTimeout(hangUp, WITHIN_MS);
    timer.unref();
    const status = statusIn(await response.finally(() => clearTimeout(timer)));
    if (status?.cell === id && BigInt(status.revision ?? 0) > this._ownRevision) this._id = id;
  }
}

module.exports = { RestoreCheck };

// Tells a restore of the client's cell from an older copy, such as the cell from which the client's
// own was restored. Their IDs look alike, but only a restore has a higher revision.
"use strict";

const { CopiedCell, RestoredCell, objectIn } = require("./answer.js");
const { twoCells } = require("./survey.js");

const STATUS = { line: "GET /v1/status?stale=true", body: "", bytes: 0, waitMs: 0 };

class RestoreCheck {
  constructor() {
    /** A revision of the client's own cell, or 0 if none is known. */
    this._ownRevision = 0n;
    /** The ID of the latest copy that has shown a higher revision, or empty. */
    this._id = "";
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
      `belongs to cell ${other}, so restart the program or make a new client`);
  }

  /**
   * Asks the stream's node for its revision, if it belongs to a copy that isn't known to be a
   * restore. Without a usable status, the copy counts as an unrelated cell.
   * @param {number} at
   * @param {import("./stream.js").Stream} stream
   * @param {Error} error
   */
  check(at, stream, error) {
    const mayBeRestore = error instanceof CopiedCell && !(error instanceof RestoredCell);
    if (!mayBeRestore || !this._ownRevision) return;
    const { cell } = stream.state;
    stream.send(at, STATUS, {
      onLoss() {},
      onResponse: (_attempt, _status, text) => {
        const { revision } = objectIn(text);
        const isNewer = /^\d+$/.test(revision) && BigInt(revision) > this._ownRevision;
        if (isNewer && stream.state.cell === cell) this._id = cell;
      },
    });
  }
}

module.exports = { RestoreCheck };

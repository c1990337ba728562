// The terms that lead() and register() serve on one client, which close() shuts down first.
"use strict";

const { Scope, sleep } = require("./abort.js");
const { closed } = require("./errors.js");

// How long close() waits for the terms to end.
const SHUT_DOWN_WITHIN_MS = 10000;

/**
 * @typedef {object} Term
 * @property {() => void} leaveIfWorking leaves the lease to expire if the work is still running
 */

class Leaders {
  constructor() {
    /** Aborts when close() begins. */
    this.closing = new Scope();
    /** @type {Set<Term>} each from its grant until its resignation */
    this.terms = new Set();
    this._allEnded = new Scope();
    /** @type {Promise<unknown> | undefined} */
    this._waiting = undefined;
  }

  /** @param {Term} term */
  end(term) {
    this.terms.delete(term);
    if (this.closing.aborted && this.terms.size === 0) this._allEnded.abort(null);
  }

  /**
   * Tells all terms to stop. Returns a promise if there are any to wait for. Concurrent callers
   * share one time limit.
   */
  shutDown() {
    if (!this.closing.aborted && this.terms.size > 0) {
      this._waiting = sleep(SHUT_DOWN_WITHIN_MS, [this._allEnded])
        .then(() => this.terms.forEach((term) => term.leaveIfWorking()));
    }
    this.closing.abort(closed());
    return this._waiting;
  }
}

module.exports = { Leaders };

// Records how each address has failed since the cell's last usable response, for messages.
"use strict";

const { OtherCell } = require("./answer.js");
const { unavailable } = require("./errors.js");
const { printable } = require("./message.js");

const NO_RESPONSE = "no response";

/**
 * @typedef {import("./endpoint.js").Endpoint} Endpoint
 * @typedef {import("./endpoint.js").Target} Target
 *
 * @typedef {object} Failure
 * @property {string} error the latest error, or empty if the address has only been unresponsive
 * @property {boolean} isSilent it has been unresponsive since that error
 */

/**
 * OpenSSL's messages end with a newline, and an AggregateError has only a code.
 * @param {Error & {code?: string}} error
 */
const textOf = ({ message, code, name }) => message.trim() || code || name;

/** @param {Failure} failure */
function describeFailure({ error, isSilent }) {
  if (!isSilent) return error;
  return error && error !== NO_RESPONSE ? `${NO_RESPONSE} (earlier: ${error})` : NO_RESPONSE;
}

class Outage {
  /** @param {Endpoint[]} endpoints */
  constructor(endpoints) {
    this._endpoints = endpoints;
    /** @type {Map<Target, Failure>} */
    this._failures = new Map();
    /** @type {Error | undefined} */
    this.lastFailure = undefined;
  }

  clear() {
    this.lastFailure = undefined;
    if (this._failures.size > 0) this._failures.clear();
  }

  /**
   * Keeps an earlier error about another cell, which tells the user more than a later failure does.
   * @param {Target} target
   * @param {Error} error
   */
  noteFailure(target, error) {
    if (error instanceof OtherCell || !(this.lastFailure instanceof OtherCell)) {
      this.lastFailure = error;
    }
    this.noteError(target, error);
  }

  /**
   * @param {Target} target
   * @param {Error} error
   */
  noteError(target, error) {
    this._note(target, { error: textOf(error), isSilent: false });
  }

  /** @param {Target} target */
  noteSilence(target) {
    this._note(target, { error: "", ...this._failures.get(target), isSilent: true });
  }

  /**
   * Lists each endpoint's failure, after the cause unless that is one of them. The result is empty
   * if nothing has failed.
   */
  describe(cause = this.lastFailure) {
    const parts = this._failures.size === 0
      ? [] : this._endpoints.flatMap((endpoint) => this._describeEndpoint(endpoint));
    if (cause && ![...this._failures.values()].some(({ error }) => error === textOf(cause))) {
      parts.unshift(textOf(cause));
    }
    return printable(parts.join("; "));
  }

  /** Returns an error with the code `unavailable`, whose message has each endpoint's failure. */
  unavailable(cause = this.lastFailure) {
    return unavailable(cause, this.describe(cause));
  }

  /** @param {Endpoint} endpoint */
  _describeEndpoint(endpoint) {
    const own = [...this._failures].filter(([target]) => target.endpoint === endpoint);
    if (own.length === 0) return [`${endpoint.name}: not reached`];
    return own.map(([{ address }, failure]) =>
      `${endpoint.name}${own.length > 1 ? ` (${address})` : ""}: ${describeFailure(failure)}`);
  }

  /**
   * Also forgets the endpoint's addresses that have been removed from DNS.
   * @param {Target} target
   * @param {Failure} failure
   */
  _note(target, failure) {
    const { endpoint } = target;
    for (const old of this._failures.keys()) {
      if (old.endpoint === endpoint && !endpoint.targets.includes(old)) {
        this._failures.delete(old);
      }
    }
    this._failures.set(target, failure);
  }
}

module.exports = { Outage };

// What the observers of elections and of keys share: their reads, and their iterator.
"use strict";

const { Scope, sleep } = require("./abort.js");
const { OPEN_WITHIN_MS } = require("./cell.js");
const { DEFAULT_TTL_MS } = require("./options.js");
const { jitter, pauseAfter } = require("./pace.js");

const LONGEST_PAUSE_MS = 1000;

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./race.js").Request} Request
 * @typedef {Pick<Request, "path" | "waitMs" | "check">} ReadFields
 */

/**
 * Rejects a response without a page of items.
 * @param {"revision" | "upto"} field
 * @param {bigint} [least] also rejects a page from before this revision
 * @returns {(answer: Answer) => Error | undefined}
 */
const checkPage = (field, least = 0n) => ({ error, items, [field]: cursor = "" }) => {
  if (error) return undefined;
  if (!Array.isArray(items) || !/^\d+$/.test(cursor)) {
    return new Error(`the response has no ${field}`);
  }
  return BigInt(cursor) < least
    ? new Error("the response is stale: it shows an earlier revision") : undefined;
};

/**
 * Slows down futile reads, such as polls that return early and empty.
 * @param {number} count how many there have been in a row
 * @param {import("./abort.js").Parent[]} signals
 */
const pauseAfterFutile = (count, signals) =>
  sleep(jitter(pauseAfter(count, LONGEST_PAUSE_MS)), signals);

/** Sends an observer's reads, which retry until the cell responds or has been replaced. */
class ObserverReads {
  /**
   * @param {import("./cell.js").Cell} cell
   * @param {string} name the election or the prefix
   */
  constructor(cell, name) {
    this._cell = cell;
    this._warn = () => cell.log.unanswered(name, OPEN_WITHIN_MS, cell.outage.describe());
    this._hasConnected = false;
  }

  /**
   * @param {ReadFields} fields
   * @param {import("./abort.js").Parent[]} signals
   */
  async read(fields, signals) {
    // Before the first response, a TLS error suggests misconfiguration, and fails the read. Later
    // it may be due to a certificate rotation, so the read is retried.
    const request = {
      ...fields, method: "GET", ttlMs: DEFAULT_TTL_MS, givesUp: !this._hasConnected,
    };
    const warning = setTimeout(this._warn, OPEN_WITHIN_MS);
    const answer = await this._cell.otherCells
      .unlessReplaced(signals, false, (signal) => this._cell.read(request, signal))
      .finally(() => clearTimeout(warning));
    this._hasConnected = true;
    return answer;
  }
}

/**
 * Returns an iterator of the states that `follow` yields. It sends requests only while a next() is
 * pending, so nothing queues up for a slow reader.
 * @template T
 * @param {(returning: Scope) => AsyncGenerator<T, void>} follow the scope aborts at return()
 */
function makeObserver(follow) {
  const returning = new Scope();
  async function* untilReturn() {
    try {
      yield* follow(returning);
    } catch (error) {
      if (!returning.aborted) throw error;
    }
  }
  const states = untilReturn();
  const observer = {
    next: () => states.next(),
    // A generator's own return() would queue behind a pending next(), until the state changes.
    return() {
      returning.abort();
      return states.return();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
    async [Symbol.asyncDispose]() {
      await observer.return();
    },
  };
  return observer;
}

module.exports = { ObserverReads, checkPage, makeObserver, pauseAfterFutile };

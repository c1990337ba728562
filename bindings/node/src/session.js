// The layer below Client: one lease for any number of locks, which runs one call at a time.
"use strict";

const { scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS, Cell } = require("./cell.js");
const { Changes } = require("./changes.js");
const { now } = require("./clock.js");
const { closed, lost, nameFailedAcquire, nameLoss } = require("./errors.js");
const { Lease } = require("./lease.js");
const { DEFAULT_TTL_MS, numberIn, readConfig } = require("./options.js");
const { AsyncSemaphore } = require("./semaphore.js");

class Session {
  /**
   * Call Session.open() instead.
   * @param {Lease} lease
   */
  constructor(lease) {
    this._lease = lease;
    this._changes = new Changes(lease);
    this._turn = new AsyncSemaphore(1);
  }

  /** @param {readonly string[]} nodes */
  static async open(nodes, ttlMs = DEFAULT_TTL_MS) {
    const cell = new Cell(readConfig({ endpoints: nodes, logger: () => {} }));
    const terms = { ttlMs: numberIn(ttlMs), minHoldMs: 0 };
    try {
      return new Session(await Lease.open(cell, terms, cell.signal));
    } catch (error) {
      cell.close();
      throw error;
    }
  }

  /** @param {string} name */
  async acquire(name, timeoutMs = Infinity) {
    const until = now() + numberIn(timeoutMs);
    const { signal } = this._lease;
    return this._turn.run(signal, async () => {
      const granted = await this._changes.acquire({ locks: [{ name }] }, until);
      if (granted) return granted[0].token;
      // If the withdrawal fails, stop renewing: the lease may hold a grant that no caller has.
      await this._changes.withdraw(signal).catch((error) => this._lease.end(lost(error)));
      signal.throwIfAborted();
      return null;
    }).catch((error) => {
      throw nameFailedAcquire(name, error);
    });
  }

  /** @param {string} token */
  holds(token) {
    return this._lease.isAlive() && this._lease.tokens.has(token);
  }

  /**
   * @param {string} name
   * @param {string} token
   */
  async release(name, token) {
    await this._turn.run(this._lease.signal, () => this._changes.release([{ lock: name, token }]))
      .catch((error) => {
        throw nameLoss(name, error);
      });
  }

  async close() {
    const { cell, terms } = this._lease;
    this._lease.end(lost(closed()));
    const limit = cell.within(Math.min(CLOSE_WITHIN_MS, terms.ttlMs));
    await scoped([cell.signal], (signal) => this._changes.delete(signal), limit).catch(() => {});
    cell.close();
  }
}

module.exports = { Session };

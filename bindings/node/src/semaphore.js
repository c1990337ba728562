// A first-come, first-served semaphore for requests that wait for earlier ones.
"use strict";

const { onAbort } = require("./abort.js");
const { noteUnanswered } = require("./errors.js");

/** @typedef {import("./abort.js").Scope} Scope */

class AsyncSemaphore {
  /** @param {number} count */
  constructor(count) {
    this._free = count;
    /** @type {Set<() => void>} */
    this._waiting = new Set();
  }

  /**
   * @param {Scope} signal
   * @returns {Promise<void>}
   */
  take(signal) {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      if (this._free > 0) {
        this._free -= 1;
        return resolve();
      }
      const admit = () => {
        remove();
        resolve();
      };
      const remove = onAbort(signal, () => {
        this._waiting.delete(admit);
        noteUnanswered(signal.reason);
        reject(signal.reason);
      });
      this._waiting.add(admit);
    });
  }

  give() {
    const [next] = this._waiting;
    if (this._waiting.delete(next)) next();
    else this._free += 1;
  }

  /**
   * @template T
   * @param {Scope} signal
   * @param {() => Promise<T>} work
   */
  async run(signal, work) {
    await this.take(signal);
    try {
      return await work();
    } finally {
      this.give();
    }
  }
}

module.exports = { AsyncSemaphore };

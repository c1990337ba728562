// Tracks the keys that a grant's puts attach to its lease.
"use strict";

/** A write counts from when it is sent, because it may take effect although no response arrives. */
class EphemeralKeys {
  constructor() {
    /** @type {Set<string>} */
    this._published = new Set();
    /** True once the grant has sent a publish, even if the key was then deleted or rejected. */
    this.hasPublished = false;
    /**
     * Set by register(), and outlives the grant. Its key stays ephemeral even after a delete, and
     * its value is the last one that was sent and not rejected.
     * @type {{key: string, base64: string} | undefined}
     */
    this.registration = undefined;
  }

  /** @param {string} key */
  has(key) {
    return this._published.has(key) || key === this.registration?.key;
  }

  /**
   * @param {import("./txn.js").Txn} txn
   * @returns {() => void} call it if the cell rejects the transaction
   */
  noteSending(txn) {
    const added = txn.published.filter((key) => !this._published.has(key));
    for (const key of added) this._published.add(key);
    if (added.length > 0) this.hasPublished = true;
    const { registration } = this;
    const update = txn.puts.find(({ key }) => key === registration?.key);
    if (!registration || !update) return () => this.forget(added);
    const before = registration.base64;
    registration.base64 = update.base64;
    return () => {
      this.forget(added);
      registration.base64 = before;
    };
  }

  /** @param {string[]} keys */
  forget(keys) {
    for (const key of keys) this._published.delete(key);
  }
}

module.exports = { EphemeralKeys };

// Tracks the keys that a grant's puts attach to its lease.
"use strict";

/** A write counts from when it is sent, because it may take effect although no response arrives. */
class EphemeralKeys {
  constructor() {
    /** @type {Set<string>} */
    this._published = new Set();
    /** It stays true after the keys are deleted or rejected. */
    this.hasPublished = false;
  }

  /** @param {string} key */
  has(key) {
    return this._published.has(key);
  }

  /**
   * @param {import("./txn.js").Txn} txn
   * @returns {() => void} call it if the cell rejects the transaction
   */
  noteSending(txn) {
    const added = txn.published.filter((key) => !this._published.has(key));
    for (const key of added) this._published.add(key);
    this.hasPublished ||= added.length > 0;
    return () => this.forget(added);
  }

  /** @param {string[]} keys */
  forget(keys) {
    for (const key of keys) this._published.delete(key);
  }
}

module.exports = { EphemeralKeys };

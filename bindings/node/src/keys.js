// keys(), which reads and writes the cell's keys. It is a function, because a new member of Client
// or Grant would break the programs that implement those interfaces.
"use strict";

const { scoped } = require("./abort.js");
const { OPEN_WITHIN_MS } = require("./cell.js");
const { Client } = require("./client.js");
const { GuardedWriter, PooledWriter } = require("./commit.js");
const { invalid } = require("./errors.js");
const { Grant } = require("./grant.js");
const { followKeys } = require("./keys_observer.js");
const { Mirror, getKey } = require("./mirror.js");
const { makeObserver } = require("./observer.js");
const { DEFAULT_TTL_MS, signalIn } = require("./options.js");
const { operationsOf, readName } = require("./txn.js");

/** @typedef {import("../index").ReadOptions} ReadOptions */

class Keys {
  /**
   * @param {Client} client
   * @param {PooledWriter | GuardedWriter} writer
   */
  constructor(client, writer) {
    this._client = client;
    this._writer = writer;
  }

  /**
   * @param {string} key
   * @param {ReadOptions} options
   */
  async get(key, options = {}) {
    const signals = [signalIn(options), this._client._closing];
    const found = await getKey((fields) => this._read(fields, signals), readName(key));
    return found && { ...found };
  }

  /**
   * @param {string} prefix
   * @param {ReadOptions} options
   */
  async list(prefix, options = {}) {
    const signals = [signalIn(options), this._client._closing];
    const mirror =
      new Mirror(readName(prefix, "prefix"), (fields) => this._read(fields, signals), signals);
    await mirror.load();
    return mirror.keys.map((each) => ({ ...each }));
  }

  /**
   * @param {string} prefix
   * @param {ReadOptions} options
   */
  observe(prefix, options = {}) {
    const { _cell: cell, _closing: closing } = this._client;
    return makeObserver((returning) =>
      followKeys(cell, readName(prefix, "prefix"), [returning, signalIn(options), closing]));
  }

  /**
   * @param {string} key
   * @param {string | Uint8Array} value
   * @param {ReadOptions} options
   */
  async put(key, value, options = {}) {
    const [revision] =
      (await this._writer.commit({ puts: [[key, value]] }, signalIn(options))).values();
    return revision;
  }

  /**
   * @param {string} key
   * @param {ReadOptions} options
   */
  async delete(key, options = {}) {
    await this._writer.commit({ deletes: [key] }, signalIn(options));
  }

  /**
   * @param {import("../index").Txn} txn
   * @param {ReadOptions} options
   */
  async commit(txn, options = {}) {
    return this._writer.commit(operationsOf(txn), signalIn(options));
  }

  /**
   * @param {import("./observer.js").ReadFields} fields
   * @param {import("./abort.js").Parent[]} signals
   */
  _read(fields, signals) {
    const cell = this._client._cell;
    const request = { ...fields, method: "GET", ttlMs: DEFAULT_TTL_MS, givesUp: true };
    return scoped(signals, (signal) => cell.read(request, signal), cell.within(OPEN_WITHIN_MS));
  }
}

/** @type {typeof import("../index").keys} */
function keys(source) {
  if (source instanceof Client) return new Keys(source, PooledWriter.of(source));
  if (source instanceof Grant) return new Keys(source._client, GuardedWriter.of(source));
  throw invalid("keys() needs a client or a grant from this package");
}

module.exports = { keys };

// Validates and copies the arguments of a write, and builds the body of its request.
"use strict";

const { Buffer } = require("node:buffer");
const { types } = require("node:util");
const { HoldfastError, invalid } = require("./errors.js");
const { quoted } = require("./message.js");
const { isText } = require("./options.js");

// The cell's limits. The client checks them too, because a node rejects a much larger request for
// its size alone, without naming the limit that the caller has exceeded.
const MAX_NAME_BYTES = 512;
const MAX_VALUE_BYTES = 64 << 10;
const MAX_TXN_OPERATIONS = 128;
const MAX_TXN_BYTES = 512 << 10;
const FIELDS = ["if", "put", "publish", "delete"];

/**
 * @typedef {import("./answer.js").Hold} Hold
 * @typedef {{compare: unknown[][], then: unknown[][]}} TxnBody
 *
 * @typedef {object} Operations A transaction's unchecked parts.
 * @property {[unknown, unknown][]} [conditions] keys with their required revisions
 * @property {[unknown, unknown][]} [puts]
 * @property {[unknown, unknown][]} [publishes]
 * @property {unknown[]} [deletes]
 */

/** @param {string} message */
const overLimit = (message) => new HoldfastError({ code: "resourceExhausted", message });

/**
 * Checks only what a request can't carry. The cell checks the rest.
 * @param {unknown} name
 * @param {"key" | "prefix"} [what]
 */
function readName(name, what = "key") {
  if (!isText(name)) throw invalid(`a ${what} must be a string of valid Unicode`);
  const bytes = Buffer.byteLength(name);
  if (bytes > MAX_NAME_BYTES) {
    throw invalid(`the name has ${bytes} bytes; at most ${MAX_NAME_BYTES} are allowed`);
  }
  return String(name);
}

/**
 * @param {unknown} name
 * @param {any} value
 */
function readPut(name, value) {
  const key = readName(name);
  if (!isText(value) && !types.isUint8Array(value)) {
    throw invalid(`the value of ${quoted(key)} must be a string of valid Unicode, or a Uint8Array`);
  }
  const bytes = Buffer.byteLength(value);
  if (bytes > MAX_VALUE_BYTES) {
    throw overLimit(`a value of ${bytes} bytes is too long; ` +
      `at most ${MAX_VALUE_BYTES} bytes (${MAX_VALUE_BYTES >> 10} KiB) are allowed`);
  }
  // Always base64, because JSON's escapes could make a valid transaction too large for a request.
  return { key, bytes, base64: Buffer.from(value).toString("base64") };
}

/**
 * @param {string} key
 * @param {unknown} revision
 */
function readRevision(key, revision) {
  if (typeof revision !== "bigint" || BigInt.asUintN(64, revision) !== revision) {
    throw invalid(`the required revision of ${quoted(key)} is ${quoted(revision)}, and must be ` +
      "an unsigned 64-bit bigint: use 0n for a key that must not exist");
  }
  return String(revision);
}

/**
 * Rejects a Map, or any other object whose entries may not be its own properties, because they
 * would be dropped silently. It doesn't compare with Object.prototype, which differs under Jest.
 * @param {string} what
 * @param {any} record
 * @returns {[string | symbol, unknown][]}
 */
function entriesOf(what, record) {
  const isObject = typeof record === "object" && record !== null;
  const prototype = isObject && Object.getPrototypeOf(record);
  if (!isObject || (prototype && Object.getPrototypeOf(prototype))) {
    throw invalid(`${what} must be a plain object`);
  }
  return Reflect.ownKeys(record).map((key) => [key, record[key]]);
}

/**
 * @param {import("../index").Txn} txn
 * @returns {Operations}
 */
function operationsOf(txn) {
  for (const [field] of entriesOf("a transaction", txn)) {
    if (!FIELDS.includes(String(field))) {
      throw invalid(`a transaction has no field ${quoted(field)}: use if, put, publish and delete`);
    }
  }
  const { if: conditions = {}, put = {}, publish = {}, delete: deletes = [] } = txn;
  if (!Array.isArray(deletes)) throw invalid('the field "delete" must be an array of keys');
  return {
    conditions: entriesOf('the field "if"', conditions),
    puts: entriesOf('the field "put"', put),
    publishes: entriesOf('the field "publish"', publish),
    deletes: [...deletes],
  };
}

/** A valid transaction, which shares no memory with the caller's arguments. */
class Txn {
  /**
   * @param {Operations} operations
   * @param {Hold[]} [guards] the locks that must be held
   */
  constructor({ conditions = [], puts = [], publishes = [], deletes = [] }, guards = []) {
    if (publishes.length > 0 && guards.length === 0) {
      throw invalid("only a grant's transaction can publish: use keys(grant)");
    }
    const writes = [...puts, ...publishes];
    this.size = guards.length + conditions.length + writes.length + deletes.length;
    if (this.size > MAX_TXN_OPERATIONS) {
      throw overLimit(`a transaction has ${this.size} compares and operations ` +
        `(the limit txnOperations is ${MAX_TXN_OPERATIONS})`);
    }
    this._compare = guards.map(({ lock, token }) => ["holds", lock, "==", token]);
    for (const [given, revision] of conditions) {
      const key = readName(given);
      this._compare.push(["revision", key, "==", readRevision(key, revision)]);
    }
    /** It includes the published keys. */
    this.puts = writes.map(([key, value]) => readPut(key, value));
    this.published = this.puts.slice(puts.length).map(({ key }) => key);
    this.valueBytes = this.puts.reduce((sum, put) => sum + put.bytes, 0);
    this.deletes = deletes.map((key) => readName(key));
    this._checkBytes();
  }

  /**
   * @param {(key: string) => string | undefined} [leaseOf] the lease that a key ends with, if any
   * @returns {TxnBody}
   */
  body(leaseOf = () => undefined) {
    const puts = this.puts.map(({ key, base64 }) => {
      const lease = leaseOf(key);
      return lease ? ["put", key, { base64 }, lease] : ["put", key, { base64 }];
    });
    const deletes = this.deletes.map((key) => ["delete", key]);
    return { compare: this._compare, then: [...puts, ...deletes] };
  }

  _checkBytes() {
    const compared = this._compare.map(([, name]) => name);
    const names = [...compared, ...this.puts.map(({ key }) => key), ...this.deletes];
    const bytes = this.valueBytes + Buffer.byteLength(names.join(""));
    if (bytes > MAX_TXN_BYTES) {
      throw overLimit(`a transaction's keys and values have ${bytes} bytes ` +
        `(the limit txnBytes is ${MAX_TXN_BYTES})`);
    }
  }
}

module.exports = { Txn, operationsOf, readName, readPut };

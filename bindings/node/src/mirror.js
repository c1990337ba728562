// Reads single keys, and keeps a copy of the keys under a prefix.
"use strict";

const { Buffer } = require("node:buffer");
const { hasCode } = require("./errors.js");
const { checkPage, pauseAfterFutile } = require("./observer.js");
const { LONGEST_WAIT_MS } = require("./pace.js");

/**
 * @typedef {import("../index").KeyValue} KeyValue
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./answer.js").Item} Item
 * @typedef {{items: Item[], more?: boolean, revision: bigint}} Page
 * @typedef {(fields: import("./observer.js").ReadFields) => Promise<Answer>} Read
 */

// What a key or an event costs in a page, beyond its name and value.
const ITEM_BYTES = 100;

// A Uint8Array can't be frozen, so each access makes a copy. All keys share this getter, because a
// closure for each would take several times the memory.
const VALUE_BYTES = {
  enumerable: true,
  /** @this {KeyValue & {_base64?: string}} only a value that is not UTF-8 has `_base64` */
  get() {
    return this._base64 ? Buffer.from(this._base64, "base64") : Buffer.from(this.value);
  },
};

/**
 * Returns an immutable key, because successive states of an observer share their unchanged keys.
 * @param {string} key
 * @param {Pick<Item, "value" | "valueBase64" | "revision">} item a key, or the event of its put
 * @returns {KeyValue}
 */
function keyValue(key, { value = "", valueBase64, revision }) {
  const base64 = typeof value === "string" ? valueBase64 : value.base64;
  const text = base64 ? Buffer.from(base64, "base64").toString() : value;
  const found = Object({ key, value: text, revision: BigInt(revision) });
  if (base64) Object.defineProperty(found, "_base64", { value: base64 });
  return Object.freeze(Object.defineProperty(found, "valueBytes", VALUE_BYTES));
}

/**
 * @param {Read} read
 * @param {string} key
 */
async function getKey(read, key) {
  const answer = await read({
    path: `/v1/key?name=${encodeURIComponent(key)}`,
    check: (got) => (got.error || got.key === key
      ? undefined : new Error("the response doesn't describe the requested key")),
  });
  if (hasCode(answer.error, "notFound")) return null;
  if (answer.error) throw answer.error;
  return keyValue(key, Object(answer));
}

/**
 * Compares by code points, which is the cell's order of UTF-8 bytes. The operator < compares UTF-16
 * code units, and so puts U+10000 before U+FFFF.
 * @param {string} name
 * @param {string} other
 */
function isBefore(name, other) {
  let at = 0;
  while (at < name.length && name[at] === other[at]) at += 1;
  return (name.codePointAt(at) ?? -1) < (other.codePointAt(at) ?? -1);
}

/** @param {Partial<Pick<Item, "key" | "name" | "value" | "valueBase64">>[]} items keys or events */
const sizeOf = (items) => items.reduce((sum, { key, name, value, valueBase64 }) =>
  sum + ITEM_BYTES + String(key ?? name).length + String(valueBase64 ?? value ?? "").length, 0);

class RulesChanged extends Error {}

/**
 * Returns true if a mirror must list again, because events can't bring it up to date.
 * @param {unknown} error
 */
const isOutdated = (error) => error instanceof RulesChanged || hasCode(error, "compacted");

/**
 * Each operation of a transaction has its own revision, and a page of events can end between two of
 * them. The copy is therefore consistent only at a revision that a node has reported as its newest.
 * It is at such a revision whenever load() or follow() has resolved.
 */
class Mirror {
  /**
   * @param {string} prefix
   * @param {Read} read
   * @param {import("./abort.js").Parent[]} signals those that cancel `read`
   */
  constructor(prefix, read, signals) {
    /** @type {KeyValue[]} sorted by name */
    this.keys = [];
    this._prefix = prefix;
    this._read = read;
    this._signals = signals;
    /** `keys` reflects all events up to this revision. */
    this._cursor = 0n;
    /** @type {string | undefined} of the pages since the listing began */
    this._rulesVersion = undefined;
  }

  /** Replaces the copy. */
  async load() {
    for (let restarts = 0; ; restarts++) {
      try {
        return await this._list();
      } catch (error) {
        if (!isOutdated(error)) throw error;
      }
      await pauseAfterFutile(restarts + 1, this._signals);
    }
  }

  /**
   * Waits for events, and brings the copy up to date.
   * @returns {Promise<boolean>} true if it has received events, even if only those of locks
   */
  async follow() {
    try {
      return await this._poll();
    } catch (error) {
      if (!isOutdated(error)) throw error;
    }
    await this.load();
    return false;
  }

  /** The pages show different moments, so it replays the events between the first and the last. */
  async _list() {
    this._rulesVersion = undefined;
    let page = await this._listKeys("");
    [this.keys, this._cursor] = [[], page.revision];
    for (;;) {
      for (const item of page.items) this.keys.push(keyValue(item.key, item));
      if (!page.more) break;
      const after = page.items[page.items.length - 1].key;
      page = await this._listKeys(`&after=${encodeURIComponent(after)}`);
    }
    while (this._cursor < page.revision) {
      this._applyUpTo(await this._listEvents(this._cursor + 1n), page.revision);
    }
  }

  async _poll() {
    const page = await this._listEvents(this._cursor, LONGEST_WAIT_MS);
    // After the cursor 0 of an empty cell, a node omits compacted events without an error.
    if (this._cursor === 0n && page.revision > 0n) await this.load();
    else if (page.more) await this._catchUp(page);
    else this._applyUpTo(page, page.revision);
    return page.items.length > 0;
  }

  /**
   * Once the events have cost more than a listing would, it lists instead, or a slow observer would
   * fall further behind each time.
   * @param {Page} page of events, which is not the last one
   */
  async _catchUp(page) {
    // Stop at a fixed revision, because under constant writes `more` might never become false.
    const { revision: newest } = await this._listKeys("&limit=1");
    for (let budget = sizeOf(this.keys); ; page = await this._listEvents(this._cursor + 1n)) {
      this._applyUpTo(page, newest);
      if (this._cursor >= newest) return;
      budget -= sizeOf(page.items);
      if (budget < 0) return this.load();
    }
  }

  /**
   * @param {Page} page of events
   * @param {bigint} last later events are ignored
   */
  _applyUpTo(page, last) {
    const upto = page.revision < last ? page.revision : last;
    for (const event of page.items) {
      const { type, name, revision } = event;
      if (BigInt(revision) > upto) break;
      if (type !== "put" && type !== "delete") continue; // locks have events under the same prefix
      const at = this._positionOf(name);
      const replaced = this.keys[at]?.key === name ? 1 : 0;
      if (type === "put") this.keys.splice(at, replaced, keyValue(name, event));
      else this.keys.splice(at, replaced);
    }
    this._cursor = upto;
  }

  /**
   * Returns the index of the first key that isn't before the name.
   * @param {string} name
   */
  _positionOf(name) {
    let [low, high] = [0, this.keys.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (isBefore(this.keys[middle].key, name)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** @param {string} query */
  _listKeys(query) {
    return this._page("keys", query, "revision", this._cursor);
  }

  /**
   * @param {bigint} least the revision that the page must reach
   * @param {number} [waitMs]
   */
  _listEvents(least, waitMs) {
    return this._page("events", `&after=${this._cursor}`, "upto", least, waitMs);
  }

  /**
   * Fails if the access rules have changed, since they decide which keys and events a page shows.
   * @param {string} route
   * @param {string} query
   * @param {"revision" | "upto"} field has the page's revision
   * @param {bigint} least a page from before this revision counts as no response
   * @param {number} [waitMs]
   */
  async _page(route, query, field, least, waitMs) {
    const path = `/v1/${route}?prefix=${encodeURIComponent(this._prefix)}${query}`;
    const { error, items = [], more, rulesVersion, [field]: revision = "" } =
      await this._read({ path, waitMs, check: checkPage(field, least) });
    if (error) throw error;
    // During an upgrade, a follower forwards polls to a leader of 0.9.0, which sends no version.
    this._rulesVersion = this._rulesVersion ?? rulesVersion;
    if (rulesVersion && rulesVersion !== this._rulesVersion) throw new RulesChanged();
    return { items, more, revision: BigInt(revision) };
  }
}

module.exports = { Mirror, getKey };

// Reads a lock's holders, which needs no session.
"use strict";

const { scoped } = require("./abort.js");
const { OPEN_WITHIN_MS } = require("./cell.js");
const { invalid } = require("./errors.js");
const { DEFAULT_TTL_MS, isText } = require("./options.js");

/**
 * @param {string} name
 * @returns {import("./race.js").Request}
 */
function lockRequest(name) {
  if (!isText(name)) throw invalid("a lock's name must be a string of valid Unicode");
  return {
    method: "GET",
    path: `/v1/lock?name=${encodeURIComponent(name)}`,
    ttlMs: DEFAULT_TTL_MS,
    givesUp: true,
    // An empty response is not a free lock.
    check: (answer) => (answer.error || answer.name === name
      ? undefined : new Error("the response doesn't describe the requested lock")),
  };
}

/** @param {import("./answer.js").Holder} holder */
const holderOf = ({ token, owner: { host, pid, program, user, name = "", reason } }) =>
  ({ token: BigInt(token), owner: { host, pid, program, user, name }, reason });

/**
 * Reads a lock from the client's own cell.
 * @param {import("./cell.js").Cell} cell
 * @param {string} name
 * @param {import("./abort.js").Parent[]} signals
 */
function readLock(cell, name, signals) {
  const request = lockRequest(name);
  return scoped(signals, (signal) => cell.read(request, signal), cell.within(OPEN_WITHIN_MS));
}

/**
 * @param {import("./cell.js").Cell} cell
 * @param {string} name
 * @param {import("./abort.js").Parent[]} signals
 * @returns {Promise<import("../index").LockInfo>}
 */
async function describe(cell, name, signals) {
  const { error, holders = [], waiterCount = 0 } = await readLock(cell, name, signals);
  if (error) throw error;
  return { holders: holders.map(holderOf), waiters: waiterCount };
}

module.exports = { describe, holderOf, lockRequest, readLock };

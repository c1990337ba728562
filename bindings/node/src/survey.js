// Asks every address for its cell ID before the client's first lock. Two cells could grant the same
// lock, so a client that finds two uses neither.
"use strict";

const { Scope, abortable, onAbort, scoped } = require("./abort.js");
const { CopiedCell, OtherCell, readAnswer } = require("./answer.js");

// Upper bounds on how long an unresponsive address delays the client's first lock.
const WITHIN_MS = 3000;
// Applies once a node reports at least as many members as the client has addresses.
const WITH_MEMBERS_MS = 1000;
// Applies once a majority of the addresses have reported the expected cell.
const AFTER_A_MAJORITY_MS = 250;
const STATUS = { method: "GET", path: "/v1/status?stale=true" };

/**
 * Returns true if one cell was restored from the other, or both from a third.
 * @param {string} one
 * @param {string} other
 */
const areCopies = (one, other) => one.slice(0, 8) === other.slice(0, 8);

/**
 * @param {string} one
 * @param {string} other
 */
function twoCells(one, other) {
  const problem = `the endpoints belong to two cells, ${one} and ${other}`;
  return areCopies(one, other)
    ? new CopiedCell(`${problem}: one is a copy, so list only the newer one's nodes, and make a ` +
      "new client to switch", other)
    : new OtherCell(
      `${problem}: stop the unwanted cell, or make a new client if the cell was replaced`);
}

/** @param {import("./connections.js").Response} response to STATUS, which a proxy may reject */
function statusIn(response) {
  try {
    return readAnswer("GET", response);
  } catch {
    return undefined;
  }
}

/**
 * Returns the addresses that report the cell `id`. Rejects if one reports another cell.
 * @param {import("./cell.js").Cell} cell
 * @param {string} id
 */
async function survey(cell, id) {
  const lookups = Promise.all(cell.router.endpoints.map((endpoint) => endpoint.resolved));
  await scoped([cell.signal], (signal) => abortable(lookups, signal), cell.within(WITHIN_MS))
    .catch(() => {});
  const targets = cell.router.targets();
  if (targets.length === 1) return [];

  const patience = new Scope();
  const endAfter = (/** @type {number} */ ms) => setTimeout(() => patience.abort(), ms).unref();
  /** @type {import("./endpoint.js").Target[]} */
  const agreeing = [];
  endAfter(WITHIN_MS);
  await scoped([cell.signal, patience], (signal) =>
    Promise.all(targets.map(async (target) => {
      const { response, hangUp } = cell.router.connections.send(target, STATUS);
      onAbort(signal, hangUp);
      const status = await response.then(statusIn, () => undefined);
      if (!status || !status.cell || cell.checkFamily(status.cell)) return;
      if (status.cell !== id) throw twoCells(id, status.cell);
      agreeing.push(target);
      if (2 * agreeing.length > targets.length) endAfter(AFTER_A_MAJORITY_MS);
      else if ((status.nodes || []).length >= targets.length) endAfter(WITH_MEMBERS_MS);
    })));
  return agreeing;
}

module.exports = { STATUS, WITHIN_MS, statusIn, survey, twoCells };

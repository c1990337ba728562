// lead(): campaigns, runs the leader's work, resigns, and campaigns again after a loss.
"use strict";

const { inspect } = require("node:util");
const { onAbort, sleep } = require("./abort.js");
const { Client } = require("./client.js");
const { hasCode, invalid } = require("./errors.js");
const { Log } = require("./log.js");
const { readCampaignOptions } = require("./options.js");

const PAUSE_MS = 1000;
const KEEP_ALIVE_MS = 3600000;

/**
 * @typedef {import("../index").Grant} Grant
 * @typedef {(grant: Grant, signal: AbortSignal) => unknown} Work
 * @typedef {(what: string, error: unknown) => unknown} Warn
 */

/**
 * @param {import("../index").Client} client
 * @param {string} name
 * @param {string} value
 * @param {import("../index").CampaignOptions | Work} [options]
 * @param {Work} [work]
 * @returns {Promise<void>}
 */
async function lead(client, name, value, options = {}, work) {
  if (typeof options === "function" && !work) return lead(client, name, value, {}, options);
  if (typeof options !== "object" || options instanceof AbortSignal || typeof work !== "function") {
    throw invalid("wrong arguments: write lead(client, name, value, { signal }, work)");
  }
  const { signal: stop, timeoutMs } = readCampaignOptions(name, value, options);
  if (timeoutMs !== Infinity) {
    throw invalid("lead() doesn't accept the option timeoutMs: abort its signal to stop it");
  }
  // A program may pass its own implementation of the interface, such as a wrapper.
  const [log, closing] =
    client instanceof Client ? [client._cell.log, client._closing] : [new Log(console), undefined];
  /** @type {Warn} */
  const warn = (what, error) => log.warn(
    `election ${JSON.stringify(name)}: ${what}: ${Object(error).message || inspect(error)}`);

  // Renewals don't keep the process alive, and neither does work that only waits for its signal.
  const keepAlive = setInterval(() => {}, KEEP_ALIVE_MS);
  try {
    while (!isAborted(stop)) {
      const grant = await client.campaign(name, value, options).catch((error) => {
        if (isAborted(stop)) return;
        if (!hasCode(error, "unavailable")) throw error;
        warn("the campaign failed, and will be retried", error);
      });
      if (grant && await serveTerm(grant, stop, work, warn)) break;
      await sleep(PAUSE_MS, [stop, closing]); // the next campaign reports a closure
    }
  } finally {
    clearInterval(keepAlive);
  }
  return undefined;
}

/** @param {AbortSignal | undefined} signal */
const isAborted = (signal) => Boolean(signal && signal.aborted);

/**
 * Runs the work, and resigns. Resolves to false if the term counts as lost.
 * @param {Grant} grant
 * @param {AbortSignal | undefined} stop
 * @param {Work} work
 * @param {Warn} warn
 */
async function serveTerm(grant, stop, work, warn) {
  const failure = grant.held && !isAborted(stop) ? await runWork(grant, stop, work) : null;
  // `held` can't classify a failure: after a forced release, a fenced write fails before the client
  // notices the loss.
  try {
    await grant.release();
  } catch (error) {
    if (failure) warn("the work failed in a term that counts as lost", failure.error);
    if (failure || hasCode(error, "leaseLost")) return false;
    warn("the resignation is unconfirmed", error);
  }
  if (failure) throw failure.error;
  return true;
}

/**
 * Resolves to null unless the work fails. The error is wrapped, because any value can be thrown.
 * @param {Grant} grant
 * @param {AbortSignal | undefined} stop
 * @param {Work} work
 */
async function runWork(grant, stop, work) {
  const term = new AbortController();
  // The grant's signal lasts only for this term, and also aborts at the resignation.
  onAbort(grant.signal, () => term.abort(grant.signal.reason));
  const removeListener = stop && onAbort(stop, () => term.abort(stop.reason));
  try {
    await work(grant, term.signal);
    return null;
  } catch (error) {
    return term.signal.aborted && isCancellation(error, term.signal) ? null : { error };
  } finally {
    if (removeListener) removeListener();
  }
}

/**
 * @param {any} error
 * @param {AbortSignal} signal
 */
function isCancellation(error, signal) {
  const seen = new Set();
  for (let each = error; !seen.has(each); each = Object(each).cause) {
    if (each === signal.reason || Object(each).name === "AbortError") return true;
    seen.add(each);
  }
  return false;
}

module.exports = { lead };

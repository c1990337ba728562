// lead(): campaigns, runs the leader's work, resigns, and campaigns again after a loss.
"use strict";

const { inspect } = require("node:util");
const { onAbort, sleep } = require("./abort.js");
const { Client } = require("./client.js");
const { HoldfastError, hasCode, invalid, isRequestTimeout } = require("./errors.js");
const { Grant } = require("./grant.js");
const { keepingAlive } = require("./keep_alive.js");
const { Leaders } = require("./leaders.js");
const { Log } = require("./log.js");
const { printable } = require("./message.js");
const { readCampaignOptions } = require("./options.js");
const { isReplaced } = require("./other_cells.js");

const PAUSE_MS = 1000;
const HAS_ENDED = "lead() has ended, and won't campaign again";
const LEFT_TO_EXPIRE =
  "the client is closed, but the work has not returned, so its lease is left to expire";

/**
 * @typedef {import("../index").Grant} AnyGrant This package's, or that of a program's wrapper.
 * @typedef {import("./abort.js").Parent} Parent
 * @typedef {(grant: AnyGrant, signal: AbortSignal) => unknown} Work
 * @typedef {{error: unknown}} Failure Wraps the work's error, because any value can be thrown.
 * @typedef {(text: string, failure?: Failure) => void} Warn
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
  return warnAtEnd(client, name, options, async (warn) => {
    const checked = checkArguments("lead(client, name, value, { signal }, work)", options, work);
    return serveTerms(client, name, value, checked.options, checked.work, warn, ["unavailable"]);
  });
}

/**
 * @param {string} usage
 * @param {import("../index").CampaignOptions | Work} options
 * @param {Work | undefined} work
 */
function checkArguments(usage, options, work) {
  if (typeof options !== "object" || options instanceof AbortSignal || typeof work !== "function") {
    throw invalid(`wrong arguments: write ${usage}`);
  }
  return { options, work };
}

/**
 * Runs `serve`, and logs why it has ended, unless that is a shutdown or a closed client.
 * @param {import("../index").Client} client
 * @param {string} name
 * @param {unknown} options
 * @param {(warn: Warn) => Promise<Failure | null>} serve
 */
async function warnAtEnd(client, name, options, serve) {
  // A program may pass its own implementation of the interface, such as a wrapper.
  const log = client instanceof Client ? client._cell.log : new Log(console);
  /** @type {Warn} */
  const warn = (text, failure) => {
    const election = typeof name === "string" ? JSON.stringify(name) : inspect(name);
    log.warn(printable(`election ${election}: ${text}`) + (failure ? describe(failure) : ""));
  };
  const failure = await serve(warn).catch((error) => {
    if (!hasCode(error, "closed")) warn(`${HAS_ENDED}: ${messageOf(error)}`);
    throw error;
  });
  if (failure) {
    warn(`${HAS_ENDED}: the work failed`, failure);
    throw failure.error;
  }
  if (!isAborted(Object(options).signal)) warn(`${HAS_ENDED}: the work returned`);
}

/** @param {any} error */
function messageOf(error) {
  const { message } = Object(error);
  return message && typeof message === "string" ? message : inspect(error);
}

/**
 * Returns the error's message, and then the stacks of it and its causes, on indented lines. Unlike
 * inspect(), it omits the other properties, which may hold a request's credentials.
 * @param {Failure} failure
 */
function describe({ error }) {
  try {
    const stacks = causesOf(error).map((each) => Object(each).stack).filter(Boolean);
    const lines = stacks.length > 0 ? stacks.join("\ncaused by: ").split("\n") : [];
    return [`: ${messageOf(error)}`, ...lines].map(printable).join("\n  ");
  } catch {
    return ""; // a getter of the error has thrown, which must not replace that error
  }
}

/**
 * Resolves to the failure of the work that ends lead(), if any.
 * @param {import("../index").Client} client
 * @param {string} name
 * @param {string} value
 * @param {import("../index").CampaignOptions} options
 * @param {Work} work
 * @param {Warn} warn
 * @param {string[]} retriedCodes those of a campaign's temporary errors
 */
async function serveTerms(client, name, value, options, work, warn, retriedCodes) {
  const { signal: stop, timeoutMs, terms } = readCampaignOptions(name, value, options);
  if (timeoutMs !== Infinity) {
    throw invalid("lead() doesn't accept the option timeoutMs: abort its signal to stop it");
  }
  let leaders = client instanceof Client ? client._leaders : new Leaders();
  return keepingAlive(async () => {
    while (!isAborted(stop)) {
      const grant = await client.campaign(name, value, options).catch((error) => {
        if (isAborted(stop)) return;
        if (!hasCode(error, ...retriedCodes) || isReplaced(error)) throw error;
        warn(`the campaign failed, and will be retried: ${messageOf(error)}`);
      });
      if (grant) {
        if (grant instanceof Grant) leaders = grant._client._leaders; // also behind a wrapper
        const { isFinished, failure } =
          await serveTerm(leaders, grant, terms.ttlMs, stop, work, warn);
        if (isFinished && (failure || !leaders.closing.aborted)) return failure;
      }
      await sleep(PAUSE_MS, [stop, leaders.closing]); // the next campaign reports a closure
    }
    return null;
  });
}

/**
 * Runs the work, and resigns. isFinished is false if the term counts as lost.
 * @param {Leaders} leaders
 * @param {AnyGrant} grant
 * @param {number} ttlMs
 * @param {AbortSignal | undefined} stop
 * @param {Work} work
 * @param {Warn} warn
 */
async function serveTerm(leaders, grant, ttlMs, stop, work, warn) {
  const shutdowns = [stop, leaders.closing];
  const term = {
    leaveIfWorking() {
      // After a release, the session may belong to another grant.
      if (!(grant instanceof Grant) || grant._released) return;
      if (grant._pool.leaveToExpire(grant._session)) warn(LEFT_TO_EXPIRE);
    },
  };
  leaders.terms.add(term);
  try {
    const stopWatching = warnIfOverdue(grant, ttlMs, warn);
    const failure = await runWork(grant, shutdowns, work).finally(stopWatching);
    const isFinished = await resign(grant, failure, warn);
    if (isFinished && failure && isOutage(failure.error) && !shutdowns.some(isAborted)) {
      warn("the work failed in an outage, and will run again", failure);
      return { isFinished: false, failure };
    }
    return { isFinished, failure };
  } finally {
    leaders.end(term);
  }
}

/** @param {Parent} signal */
const isAborted = (signal) => Boolean(signal && signal.aborted);

/**
 * Warns one TTL after the grant was last held, unless the returned function is called first.
 * @param {AnyGrant} grant
 * @param {number} ttlMs
 * @param {Warn} warn
 */
function warnIfOverdue(grant, ttlMs, warn) {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const removeListener = onAbort(grant.signal, () => {
    timer = setTimeout(() => warn(`the leadership ended ${ttlMs / 1000} s ago, but the work has ` +
      "not returned, and may overlap with the next leader's"), ttlMs);
  });
  return () => {
    removeListener();
    clearTimeout(timer);
  };
}

/**
 * Resolves to false if the term counts as lost. `held` can't classify a failure: after a forced
 * release, a fenced write fails before the client notices the loss.
 * @param {AnyGrant} grant
 * @param {Failure | null} failure
 * @param {Warn} warn
 */
async function resign(grant, failure, warn) {
  try {
    await grant.release();
  } catch (error) {
    if (failure) warn("the work failed in a term that counts as lost", failure);
    if (failure || hasCode(error, "leaseLost")) return false;
    warn(`the resignation is unconfirmed: ${messageOf(error)}`);
  }
  return true;
}

/**
 * Resolves to null unless the work fails.
 * @param {AnyGrant} grant
 * @param {Parent[]} shutdowns
 * @param {Work} work
 * @returns {Promise<Failure | null>}
 */
async function runWork(grant, shutdowns, work) {
  if (!grant.held || shutdowns.some(isAborted)) return null;
  const term = new AbortController();
  // The grant's signal lasts only for this term, and also aborts at the resignation.
  onAbort(grant.signal, () => term.abort(grant.signal.reason));
  const removers = shutdowns.map((each) => each && onAbort(each, () => term.abort(each.reason)));
  try {
    await work(grant, term.signal);
    return null;
  } catch (error) {
    return term.signal.aborted && isCancellation(error, term.signal) ? null : { error };
  } finally {
    removers.forEach((remove) => remove && remove());
  }
}

/**
 * @param {any} error
 * @param {AbortSignal} signal
 */
function isCancellation(error, signal) {
  return causesOf(error).some(
    (each) => each === signal.reason || Object(each).name === "AbortError");
}

/**
 * Returns true if the outermost of this package's errors in the chain of causes is `unavailable`,
 * or a request's timeout.
 * @param {unknown} error
 */
function isOutage(error) {
  try {
    const own =
      causesOf(error).find((each) => each instanceof HoldfastError || isRequestTimeout(each));
    return hasCode(own, "unavailable") || isRequestTimeout(own);
  } catch {
    return false; // a getter of the error has thrown, which must not replace that error
  }
}

/**
 * Returns the error and its chain of causes, which may be circular.
 * @param {unknown} error
 */
function causesOf(error) {
  const chain = new Set();
  for (let each = error; !chain.has(each); each = Object(each).cause) chain.add(each);
  return [...chain];
}

module.exports = { checkArguments, lead, serveTerms, warnAtEnd };

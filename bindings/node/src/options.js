// Validates the arguments of connect() and of the client's methods, which may be untyped.
"use strict";

const { invalid } = require("./errors.js");
const { Log } = require("./log.js");
const { quoted } = require("./message.js");

const DEFAULT_TTL_MS = 10000;
const LONGEST_HOLD_MS = 365 * 86400000;
const CONFIG_KEYS = ["endpoints", "endpoint", "ca", "cacert", "cert", "key", "logger"];
const NUMBER_KEYS = ["ttlMs", "timeoutMs", "minHoldMs", "maxHoldMs", "capacity", "permits"];
const LOCK_KEYS = [...NUMBER_KEYS, "names", "shared", "reason", "signal"];
// "cell ID" and "cell=ID" mean cell:ID. The console prints "Cell ID".
const PASTED_CELL = /(?<![^,\s])cell[=\s]+([0-9a-f]{16})(?![^,\s])/gi;

/**
 * Matches option keys case-insensitively. An exact match takes precedence.
 * @param {Record<string, any>} given
 * @param {string[]} keys
 */
function readKeys(given, keys) {
  const known = Object.fromEntries(keys.map((key) => [key, given[key]]));
  const unknown = [];
  for (const spelled of Object.keys(given)) {
    const key = keys.find((each) => each.toLowerCase() === spelled.toLowerCase());
    if (!key) unknown.push(`there is no option ${quoted(spelled)}: see index.d.ts`);
    else if (known[key] === undefined) known[key] = given[spelled];
  }
  return { known, unknown };
}

/**
 * Converts a numeric string, as from the environment. Other values are left for validation.
 * @param {any} value
 */
const numberIn = (value) =>
  (typeof value === "string" && value.trim() && !isNaN(Number(value)) ? Number(value) : value);

/** @param {import("../index").Config | import("../index").Endpoints} given */
function readConfig(given) {
  const isEndpoints = typeof given !== "object" || Array.isArray(given) || given instanceof URL;
  const { known, unknown } = readKeys(isEndpoints ? { endpoints: given } : given, CONFIG_KEYS);
  const { endpoints, endpoint, ca, cacert, cert, key, logger } = known;
  const isLogger = logger && [logger, logger.warn].some((each) => typeof each === "function");
  const log = new Log(isLogger ? logger : console);
  if (logger && !isLogger) log.warn("the logger must be a function, or have a warn() method");
  for (const complaint of unknown) log.warn(complaint);
  const { env } = process;
  const list = String(endpoints || "") || String(endpoint || "") || env.HOLDFAST_ENDPOINTS || "";
  const words = String(list).replace(PASTED_CELL, "cell:$1").split(/[,\s]+/).filter(Boolean);
  const brokenPin = words.find((word) => /^cell(=|$)/i.test(word)); // its ID is invalid
  if (brokenPin) {
    throw invalid(`${quoted(brokenPin)}: write cell:ID with the 16 hex digits that ` +
      "lockctl status prints, or cell:7420 for a host named cell");
  }
  const items = words.filter((word) => /^cell:(?!0*\d{1,5}(\/|$))/.test(word)); // not cell:PORT
  const [named = ""] = /(?<=^cell:)[0-9a-f]{16}$/.exec(String(items[0]).toLowerCase()) || [];
  const wrong = items.find((item) => !named || item.toLowerCase() !== `cell:${named}`);
  if (wrong) {
    throw invalid(`${quoted(wrong)}: the endpoints may name one cell only, ` +
      "as cell:ID with 16 hex digits");
  }
  const texts = words.filter((word) => !items.includes(word));
  if (!texts.length) throw invalid("no endpoints: pass HOST:PORT, or set HOLDFAST_ENDPOINTS");
  for (const id of texts.filter((text) => /^[0-9a-f]{16}$/i.test(text))) {
    log.warn(`the endpoint ${id} looks like a cell ID, but is used as a host name: ` +
      `to pin the cell, write cell:${id}`);
  }
  const pems = [
    ca || cacert || env.HOLDFAST_CACERT, cert || env.HOLDFAST_CERT, key || env.HOLDFAST_KEY];
  return { endpoints: texts, named, pems, log };
}

/**
 * @param {string} name
 * @param {import("../index").LockOptions} options
 * @param {number} defaultTimeoutMs
 */
function readLockOptions(name, options, defaultTimeoutMs) {
  const { known, unknown } = readKeys(options, LOCK_KEYS);
  if (unknown.length > 0) throw invalid(unknown[0]);
  for (const key of NUMBER_KEYS) known[key] = numberIn(known[key]);
  const {
    ttlMs = DEFAULT_TTL_MS, timeoutMs = defaultTimeoutMs, minHoldMs = 0, maxHoldMs = 0, names = [],
    shared, capacity, permits, reason, signal,
  } = known;
  if (!(timeoutMs >= 0)) throw invalid(`timeoutMs is ${timeoutMs}, and must be 0 or more`);
  if (typeof (maxHoldMs || 0) !== "number" || !(maxHoldMs >= 0 && maxHoldMs <= LONGEST_HOLD_MS)) {
    throw invalid(`maxHoldMs is ${maxHoldMs}, and a maximum hold must be from 0 to 365 days`);
  }
  if (!Array.isArray(names)) throw invalid("names must be an array");
  const mode = shared && !/^(false|0)$/i.test(shared) ? "shared" : undefined;
  const locks = [{ name, mode, capacity, permits }, ...names.map((each) => ({ name: each, mode }))];
  /** @type {{locks: Record<string, unknown>[], reason?: string, wait: boolean}} */
  const asked = { locks, reason, wait: timeoutMs > 0 };
  return { terms: { ttlMs, minHoldMs }, asked, timeoutMs, maxHoldMs, signal };
}

/**
 * Returns true for a string without lone surrogates, which UTF-8 can't encode.
 * @param {unknown} value
 */
const isText = (value) => typeof value === "string" && !/\p{Cs}/u.test(value);

/**
 * @param {string} name
 * @param {string} value
 * @param {import("../index").CampaignOptions} options
 */
function readCampaignOptions(name, value, options) {
  if (!isText(value)) {
    throw invalid("the value in campaign(name, value, options) must be a string of valid Unicode");
  }
  const call = readLockOptions(name, options, Infinity);
  const [{ mode, capacity, permits }, further] = call.asked.locks;
  for (const [key, given] of Object.entries({ shared: mode, capacity, permits, names: further })) {
    if (given) {
      throw invalid(`campaign() doesn't accept the option ${key}: ` +
        "an election has one name and one leader");
    }
  }
  return { ...call, asked: { ...call.asked, locks: [{ name, kind: "election" }], value } };
}

/**
 * @param {import("../index").ReadOptions} options
 * @returns {AbortSignal | undefined}
 */
function readSignal(options) {
  const { known, unknown } = readKeys(options, ["signal"]);
  if (unknown.length > 0) throw invalid(unknown[0]);
  return known.signal;
}

/**
 * Like readSignal(), but rejects a number, signal or callback in place of the options. A caller
 * who passes a TTL to put() must not get a permanent key.
 * @param {import("../index").ReadOptions} options
 */
function signalIn(options) {
  if (typeof options !== "object" || !options || options instanceof AbortSignal) {
    throw invalid("the options must be an object, such as { signal }");
  }
  const signal = readSignal(options);
  if (signal && typeof signal.addEventListener !== "function") {
    throw invalid("the option signal must be an AbortSignal");
  }
  return signal;
}

/**
 * @param {string} method
 * @param {unknown} options
 * @returns {[what: string, advice: string] | undefined}
 */
function mistakeIn(method, options) {
  const before = method === "campaign" ? "name, value" : "name";
  const after = method === "withLock" ? ", work" : "";
  const call = (/** @type {string} */ fields) => `${method}(${before}, { ${fields} }${after})`;
  if (options instanceof AbortSignal) return ["a signal", call("signal")];
  if (typeof options === "number" || typeof options === "bigint") {
    return ["a number", ["describe", "leader", "observe"].includes(method)
      ? call(`signal: AbortSignal.timeout(${options})`)
      : `${call(`ttlMs: ${options}`)} for a TTL, or use timeoutMs to limit the wait`];
  }
  if (typeof options !== "function") return undefined;
  if (method === "observe") return ["a function", "for await (const leader of observe(name))"];
  return ["a function", method === "lock" ? "withLock(name, work)" : `await ${method}(${before})`];
}

/**
 * Warns about a number, signal or callback in place of the options object, which other lock
 * libraries accept there. Returns the options to use.
 * @template {object} T
 * @param {Log} log
 * @param {string} method
 * @param {T} options
 * @returns {Partial<T>}
 */
function checkOptions(log, method, options) {
  const [what, advice] = mistakeIn(method, options) || [];
  if (what) {
    log.warnOnce(`${method} ${what}`,
      `${method}() ignores ${what} in place of its options: write ${advice}`);
  }
  // Drop a signal, or its `reason` property would be read as the lock option of that name.
  return options instanceof AbortSignal ? {} : options;
}

module.exports = {
  DEFAULT_TTL_MS, checkOptions, isText, numberIn, readCampaignOptions, readConfig, readLockOptions,
  readSignal, signalIn,
};

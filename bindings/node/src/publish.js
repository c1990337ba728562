// publish() and register(): keys that end with a grant.
"use strict";

const { Buffer } = require("node:buffer");
const { GuardedWriter } = require("./commit.js");
const { invalid } = require("./errors.js");
const { Grant } = require("./grant.js");
const { checkArguments, serveTerms, warnAtEnd } = require("./lead.js");
const { signalIn } = require("./options.js");
const { readPut } = require("./txn.js");

// After an outage, the lost sessions count against a quota of leases until the cell expires them.
const RETRIED_CODES = ["unavailable", "resourceExhausted"];

/** @typedef {import("./lead.js").Work} Work */

/** @param {import("../index").Grant} grant */
function writerOf(grant) {
  if (!(grant instanceof Grant)) throw invalid("publish() needs a grant from this package");
  return GuardedWriter.of(grant);
}

/** @type {typeof import("../index").publish} */
async function publish(grant, key, value, options = {}) {
  await writerOf(grant).commit({ publishes: [[key, value]] }, signalIn(options));
}

/**
 * @param {import("../index").Client} client
 * @param {string} key
 * @param {string} value
 * @param {import("../index").CampaignOptions | Work} [options]
 * @param {Work} [work]
 * @returns {Promise<void>}
 */
async function register(client, key, value, options = {}, work) {
  if (typeof options === "function" && !work) return register(client, key, value, {}, options);
  return warnAtEnd(client, key, options, async (warn) => {
    const checked = checkArguments("register(client, key, value, { signal }, work)", options, work);
    // Check the value now. Otherwise a standby would fail only when it has to take over.
    if (typeof value !== "string") throw invalid("the value of register() must be a string");
    const registration = { key, base64: readPut(key, value).base64 };
    return serveTerms(client, key, "", checked.options, async (grant, signal) => {
      writerOf(grant).ephemeral.registration = registration;
      await publish(grant, key, Buffer.from(registration.base64, "base64"), { signal });
      if (grant.held && !signal.aborted) await checked.work(grant, signal);
    }, warn, RETRIED_CODES);
  });
}

module.exports = { publish, register };

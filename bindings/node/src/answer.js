// Tells the cell's own answers from those of gateways and of other cells.
"use strict";

const { HoldfastError } = require("./errors.js");

/**
 * @typedef {{lock: string, token: string, permitNumbers?: number[]}} Hold
 *
 * @typedef {object} Answer The fields of all the answers that this package reads.
 * @property {number} sent when the try began that got this answer
 * @property {number} validForMs
 * @property {Hold[]} holds
 * @property {number} [holdCount]
 * @property {Hold[]} [granted]
 * @property {string} [session]
 * @property {string} [cell]
 * @property {unknown[]} [nodes]
 * @property {HoldfastError} [error]
 */

/** The cell's own refusals. A gateway may send the same statuses with other bodies. */
const FINAL_CODES = new Map(Object.entries({
  invalidArgument: 400, permissionDenied: 403, unauthenticated: 403, notFound: 404,
  wouldBlock: 409, lockDelay: 409, deadlock: 409, notHeld: 409, cancelled: 409, conflict: 409,
  leaseNotFound: 410, tooLarge: 413, unknownHost: 421, queued: 423, resourceExhausted: 429,
  internal: 500, unsupported: 501,
}));

/** The failure of a try that has reached an HTTP server. */
class BadAnswer extends Error {}

/** @param {string} text */
function objectIn(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}

/**
 * Throws unless the text is the word of the session's own cell, and settles the request.
 * @param {string} method
 * @param {number} status
 * @param {string} text
 * @param {number} sent
 * @returns {Answer}
 */
function readAnswer(method, status, text, sent) {
  const answer = { validForMs: 0, holds: [], ...objectIn(text), sent };
  if (answer.error) {
    const { code, message } = answer.error;
    const isOtherCell = String(message).startsWith("the session belongs to cell ");
    if (FINAL_CODES.get(code) === status && !isOtherCell) {
      return { ...answer, error: new HoldfastError({ code, message }) };
    }
  } else if (method === "DELETE" ? status === 204
    : status < 300 && (answer.validForMs > 0 || method === "GET")) {
    return answer;
  }
  throw new BadAnswer(`HTTP ${status}: ${text.slice(0, 300).replace(/[^ -~]+/g, " ").trim()}`);
}

module.exports = { BadAnswer, readAnswer };

// Tells the cell's own answers from those of gateways and of other cells.
"use strict";

const { HoldfastError } = require("./errors.js");

/**
 * @typedef {{lock: string, token: string, permitNumbers?: number[]}} Hold
 * @typedef {{token: string, owner: import("../index").Owner & {reason: string}}} Holder
 * @typedef {import("./connections.js").Response} Response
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
 * @property {string} [name]
 * @property {Holder[]} [holders]
 * @property {number} [waiterCount]
 * @property {Error} [error]
 */

/** The cell's own refusals. A gateway may send the same statuses with other bodies. */
const FINAL_CODES = new Map(Object.entries({
  invalidArgument: 400, permissionDenied: 403, unauthenticated: 403, notFound: 404,
  wouldBlock: 409, lockDelay: 409, deadlock: 409, notHeld: 409, cancelled: 409, conflict: 409,
  leaseNotFound: 410, tooLarge: 413, unknownHost: 421, queued: 423, resourceExhausted: 429,
  internal: 500, unsupported: 501,
}));
/** These statuses don't say whether the server knows the route. */
const TRANSIENT_STATUSES = [408, 429, 500, 502, 503, 504];

/** The failure of a try that has reached an HTTP server. */
class BadAnswer extends Error {}

/** The status says that the request has failed, but not that the cell is unavailable. */
class BadStatus extends BadAnswer {}

/** @param {string} text */
function objectIn(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}

/** @param {string} text */
const excerpt = (text) => text.slice(0, 300).replace(/[^ -~]+/g, " ").trim();

/** @param {{message: unknown}} error */
const isOtherCell = ({ message }) => String(message).startsWith("the session belongs to cell ");

/**
 * Gives the code of an error that a node has written.
 * @param {string} text
 */
function codeIn(text) {
  const { code } = Object(objectIn(text).error);
  return code === "unavailable" || FINAL_CODES.has(code) ? code : undefined;
}

/** @param {Response} response */
function badAnswer({ status, text }) {
  const Kind = status === 503 && codeIn(text) ? BadAnswer : BadStatus;
  return new Kind(`HTTP ${status}: ${excerpt(text)}`);
}

/**
 * Throws unless the response comes from the session's own cell, and settles the request.
 * @param {string} method
 * @param {Response} response
 * @returns {Answer}
 */
function readAnswer(method, response) {
  const { status, text, sent } = response;
  const answer = { validForMs: 0, holds: [], ...objectIn(text), sent };
  if (answer.error) {
    const { code, message } = answer.error;
    if (FINAL_CODES.get(code) === status && !isOtherCell(answer.error)) {
      return { ...answer, error: new HoldfastError({ code, message }) };
    }
  } else if (method === "DELETE" ? status === 204
    : status < 300 && (answer.validForMs > 0 || method === "GET")) {
    return answer;
  }
  throw badAnswer(response);
}

/**
 * Gives a result for each session of POST /v1/renew, or null if the server refuses that route.
 * @param {Response} response
 * @param {number} count
 * @returns {Answer[] | null}
 */
function readBatch(response, count) {
  const { status, text, sent } = response;
  const refusesCaller = [403, 421].includes(status) && codeIn(text);
  if (refusesCaller || TRANSIENT_STATUSES.includes(status)) throw badAnswer(response);
  const { results } = objectIn(text);
  if (status !== 200 || !Array.isArray(results) || results.length !== count) return null;
  return results.map((result) => {
    const answer = { ...result, sent };
    const { error, validForMs, holds } = answer;
    if (error && FINAL_CODES.has(error.code) && !isOtherCell(error)) {
      answer.error = new HoldfastError(error);
    } else if (error || !Number.isFinite(validForMs) || validForMs <= 0 || !Array.isArray(holds)) {
      answer.error = new BadAnswer(excerpt(JSON.stringify(result)));
    }
    return answer;
  });
}

module.exports = { BadAnswer, BadStatus, readAnswer, readBatch };

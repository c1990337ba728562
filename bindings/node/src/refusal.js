// Recognizes the failures of dials that a retry won't change, and decides when they fail a request.
"use strict";

const { badAnswer, isCellId, objectIn, rejectionIn } = require("./answer.js");

// With cell:ID, a refusal may come from another cell behind a load balancer.
const PINNED_REFUSALS = 4;
// How long a node's rejection of the client waits for addresses that may accept it.
const REJECTION_GRACE_MS = 1000;
const TLS_REFUSAL = /^ERR_(SSL|TLS)_|CERT|SIGNATURE|^EPROTO$/;

/** An HTTP server has responded, but hasn't opened a stream. */
class UpgradeError extends Error {
  /**
   * @param {number} status
   * @param {string | undefined} cell the header Holdfast-Cell
   * @param {string} text
   */
  constructor(status, cell, text) {
    const isForbidden = status === 403 || status === 421;
    const rejection = isForbidden ? rejectionIn(status, objectIn(text)) : undefined;
    const isTemporary = status >= 500 || status === 408 || status === 429;
    const advice = rejection || isTemporary ? "" : "can't open a stream, which needs nodes of " +
      "0.10.0 or later, and a proxy that forwards WebSockets: ";
    super(advice + badAnswer(status, text).message);
    this.cell = String(cell).toLowerCase();
    this.isTemporary = isTemporary;
    /** Set if a node has rejected the client itself, as for a ban. */
    this.rejection = rejection;
    this.code = rejection?.code;
  }
}

/**
 * Returns the error of a connection, or an OtherCell if another cell has refused the upgrade.
 * @param {import("./cell.js").Cell} cell
 * @param {Error} error
 */
function checkOrigin(cell, error) {
  const foreign = error instanceof UpgradeError && isCellId(error.cell) && cell.checkId(error.cell);
  if (foreign) foreign.message += `: ${error.message}`;
  return foreign || error;
}

/** @param {Error & {code?: string} | undefined} error */
const isRefusal = (error) =>
  (error instanceof UpgradeError ? !error.isTemporary : TLS_REFUSAL.test(String(error?.code)));

/** @param {Error | undefined} error */
const rejectionOf = (error) => (error instanceof UpgradeError ? error.rejection : undefined);

/**
 * Returns the error with which a request fails while no stream is open, or undefined if it should
 * keep waiting. A node's own rejection tells the user most, so it is preferred.
 * @param {import("./race.js").Race} race
 * @param {number} at
 */
function refusalOf({ set, began, request }, at) {
  const refused = set.addresses.filter(({ failure }) => isRefusal(failure));
  if (refused.some(({ failedAt, failures }) =>
    failedAt < began || (set.cell.named && failures < PINNED_REFUSALS))) return undefined;
  const errors = refused.map(({ failure }) => failure);
  const rejected = errors.find(rejectionOf);
  const haveAllFailed = set.addresses.every(({ failure }) => failure);
  if (rejected && !request.isRenewal &&
      (haveAllFailed || set.isDue(at, began + REJECTION_GRACE_MS))) return rejected;
  return request.givesUp && haveAllFailed ? errors.at(-1) : undefined;
}

module.exports = { UpgradeError, checkOrigin, isRefusal, refusalOf, rejectionOf };

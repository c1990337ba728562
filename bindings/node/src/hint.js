// Tracks which of the client's addresses is the leader, so that changes can bypass the followers.
//
// A hint is only an optimization. It is verified before use, and dropped at the first failure.
"use strict";

const { now } = require("./clock.js");
const { captureContext } = require("./context.js");
const { STATUS, WITHIN_MS, statusIn } = require("./survey.js");

// An attempt at the hinted leader must time out before a follower would detect that the leader is
// hung (650 ms). Otherwise a stale hint would slow down a failover.
const PATIENCE_MS = 250;
const FIRST_PAUSE_MS = 1000;
const LONGEST_PAUSE_MS = 30000;

/**
 * @typedef {import("./connections.js").Response} Response
 * @typedef {import("./endpoint.js").Target} Target
 */

/**
 * True if the endpoints are all unix sockets or all TCP. The client's identity depends on the kind,
 * and a session accepts only the identity that opened it.
 * @param {import("./endpoint.js").Endpoint[]} endpoints
 */
function areOfOneKind([first, ...others]) {
  return others.every((each) => each.isSocket === first.isSocket);
}

class LeaderHint {
  /** @param {import("./router.js").Router} router */
  constructor(router) {
    /** The ID of the client's cell. There is no hint until a survey has confirmed it. */
    this.cell = "";
    /** The timeout of an attempt that is sent to the hint, in addition to the request's waitMs. */
    this.patienceMs = PATIENCE_MS;
    this._router = router;
    this._isEnabled = areOfOneKind(router.endpoints);
    this._inBackground = captureContext();
    /** @type {{address: string, target: Target} | undefined} */
    this._leader = undefined;
    this._isChecking = false;
    /** The consecutive failed checks of one address. */
    this._failed = { address: "", count: 0 };
    this._pausedAt = -Infinity;
    /** An address that matched no endpoint. Matching it again for each response would be slow. */
    this._unlisted = { address: "", until: -Infinity };
  }

  /** Returns the leader's target, or undefined if there is no hint. */
  target() {
    const target = this._leader && this._leader.target;
    if (target && !target.endpoint.targets().includes(target)) this.drop(target); // DNS has changed
    return this._leader && target;
  }

  /** @param {Target} target */
  drop(target) {
    if (!this._leader || this._leader.target !== target) return;
    this._leader = undefined;
    this._pausedAt = now();
  }

  /**
   * Updates the hint from a response's Holdfast-Leader header. It is called for every response.
   * @param {Target} source
   * @param {Response} response
   */
  onResponse(source, response) {
    const { cell, leader: address } = response;
    if (!this._isEnabled || !address || !this.cell || (cell && cell !== this.cell)) return;
    this.drop(source); // only followers send this header
    if (this._leader && this._leader.address === address) return;
    if (this._mayCheck(address)) this._inBackground(() => this._check(address));
  }

  /** @param {string} address */
  _mayCheck(address) {
    if (this._isChecking || this._router.isShortOfDescriptors()) return false;
    if (this._router.delay.isRecent()) return false;
    if (address === this._unlisted.address && now() < this._unlisted.until) return false;
    const doublings = Math.max(this._failuresOf(address) - 1, 0);
    return now() >= this._pausedAt + Math.min(FIRST_PAUSE_MS * 2 ** doublings, LONGEST_PAUSE_MS);
  }

  /** @param {string} address */
  _failuresOf(address) {
    return this._failed.address === address ? this._failed.count : 0;
  }

  /** @param {string} address */
  async _check(address) {
    const [began, failures] = [now(), this._failuresOf(address)];
    // Connect only to configured endpoints. After a failure, try the name's next address.
    const targets = this._router.endpoints.flatMap((endpoint) => endpoint.targetsAt(address));
    if (targets.length === 0) {
      this._unlisted = { address, until: began + FIRST_PAUSE_MS };
      return;
    }
    const target = targets[failures % targets.length];
    this._isChecking = true;
    const isVerified = await this._verify(target).catch(() => false);
    this._isChecking = false;
    this._failed = { address, count: isVerified ? 0 : failures + 1 };
    if (isVerified) {
      this._leader = { address, target };
      this.patienceMs = PATIENCE_MS + now() - began;
    } else {
      this._pausedAt = now();
    }
  }

  /**
   * Checks the leader's status over the main pool, which leaves a connection open for changes.
   * @param {Target} target
   */
  async _verify(target) {
    const attempt = this._router.connections.send(target, STATUS);
    attempt.unref();
    const timer = setTimeout(attempt.hangUp, WITHIN_MS);
    timer.unref();
    const response = await attempt.response.finally(() => clearTimeout(timer));
    const status = statusIn(response);
    return !!status && status.cell === this.cell && !response.leader;
  }
}

module.exports = { LeaderHint };

// Chooses the address of each attempt, based on the outcomes of earlier attempts.
"use strict";

const { OtherCell } = require("./answer.js");
const { OutageDelay } = require("./backoff.js");
const { Batcher } = require("./batcher.js");
const { now } = require("./clock.js");
const { Connections, HungUp, lacksDescriptors } = require("./connections.js");
const { unavailable } = require("./errors.js");
const { LeaderHint } = require("./hint.js");
const { OtherCells } = require("./other_cells.js");
const { Outage } = require("./outage.js");
const { RetryBudget, SHORT_WAIT_MS } = require("./pace.js");
const { RestoreCheck } = require("./restore.js");

const SHORTAGE_LASTS_MS = 60000;
// While a request other than a poll can't get a file descriptor, waiters' short polls are sent only
// during one window in each cycle.
const POLL_CYCLE_MS = 6000;
// Long enough for each postponed poll to be retried within the window.
const POLL_WINDOW_MS = 1000;
const MAX_DETACHED = 64;
// A node of another cell may reject a request with these codes, without sending its cell ID.
const ANONYMOUS_REFUSALS = ["unknownHost", "unauthenticated"];

/**
 * @typedef {import("./connections.js").Attempt} Attempt
 * @typedef {import("./endpoint.js").Target} Target
 */

class Router {
  /**
   * @param {import("./endpoint.js").Endpoint[]} endpoints
   * @param {import("./credentials.js").Credentials} credentials
   * @param {string} named the cell ID pinned with cell:ID, or empty
   * @param {import("./answer.js").CheckId} checkId
   */
  constructor(endpoints, credentials, named, checkId) {
    this.named = named;
    this.checkId = checkId;
    this.endpoints = endpoints;
    /** @type {LeaderHint} */
    this.hint = new LeaderHint(this);
    /** @type {Batcher} */
    this.batcher = new Batcher(this);
    /** The connection pool for all requests except the renewer's. */
    this.connections = new Connections(credentials, this.hint);
    /** @type {Error | undefined} the last attempt's error, cleared by a usable response */
    this.lastFailure = undefined;
    this.outage = new Outage(endpoints);
    this.otherCells = new OtherCells();
    this.restore = new RestoreCheck(this.connections);
    this.delay = new OutageDelay();
    this.answeredAt = -Infinity;
    /** @type {Set<object>} unfinished requests, other than polls, that have lacked a descriptor */
    this.starved = new Set();
    /** @type {Target | undefined} */
    this._preferred = undefined;
    this._startedAt = -Infinity;
    this._budget = new RetryBudget();
    this._isSilent = false;
    this._shortageEndsAt = -Infinity;
    this._yieldsUntil = -Infinity;
    /** @type {Set<Attempt>} attempts that continue after their request, oldest first */
    this._detached = new Set();
  }

  /** @param {Error & {code?: string}} [error] */
  mayBeOtherCell(error) {
    if (!this.named || !error) return false;
    return ANONYMOUS_REFUSALS.includes(String(error.code)) || error instanceof OtherCell;
  }

  /** Returns each endpoint's failure, or an empty string if there is none. */
  describeOutage() {
    return this.outage.describe(this.lastFailure);
  }

  /** Returns an error with the code `unavailable`, whose message has each endpoint's failure. */
  unavailable(cause = this.lastFailure) {
    return unavailable(cause, this.outage.describe(cause));
  }

  targets() {
    return this.endpoints.flatMap((endpoint) => endpoint.targets());
  }

  /**
   * Returns the preferred address, or the next one if the preferred one is `avoided`.
   * @param {Target} [avoided]
   */
  choose(avoided) {
    const all = this.targets();
    const at = Math.max(all.findIndex((each) => each === this._preferred), 0);
    return all[all[at] === avoided ? (at + 1) % all.length : at];
  }

  /** @param {Target} target becomes the preferred address, whatever earlier attempts return */
  startAt(target) {
    [this._preferred, this._startedAt] = [target, now()];
  }

  /** Returns the target for the first attempt to open a session, acquire or release. */
  chooseFirst() {
    return this.hint.target() || this.choose();
  }

  /**
   * Sends a first attempt to chooseFirst(). Unless that is the preferred address, the outcome
   * affects only the hint, and never the routing of renewals.
   * @param {import("./connections.js").Message} message
   */
  sendFirst(message) {
    const attempt = this.connections.send(this.chooseFirst(), message);
    attempt.isHinted = attempt.target !== this.choose();
    return attempt;
  }

  /** @param {boolean} isRetry */
  admits(isRetry) {
    if (this.isYielding()) return false;
    return !(isRetry || this._isSilent) || this._budget.spend();
  }

  /**
   * Pauses all requests except renewals, so that the renewer can get a file descriptor.
   * @param {number} ms
   */
  yieldToRenewer(ms) {
    this._yieldsUntil = now() + ms;
    for (const attempt of this.connections.attempts) attempt.hangUp();
  }

  isYielding() {
    return now() < this._yieldsUntil;
  }

  stopYielding() {
    this._yieldsUntil = -Infinity;
  }

  /**
   * Returns true while another request lacks a file descriptor, except in a recurring window.
   * Without the window, a waiter might never learn of its grant under continuous load. All polls
   * share one window, so other requests get the remaining time however many waiters there are.
   */
  postponesPolls() {
    return this.starved.size > 0 && now() % POLL_CYCLE_MS >= POLL_WINDOW_MS;
  }

  isShortOfDescriptors() {
    return now() < this._shortageEndsAt;
  }

  /**
   * @param {Attempt} attempt
   * @param {boolean} hasRenewed only a node that has renewed a lease becomes the preferred one
   * @returns {boolean} true if the attempt's target has become the preferred address
   */
  onAnswer(attempt, hasRenewed) {
    const { target, sent, hasMissed, isHinted, isBatch } = attempt;
    if (isBatch) this.connections.servedAt = now(); // a batch's status doesn't show that
    this.delay.onAnswer(attempt);
    this._isSilent = false;
    if (!hasMissed) this._budget.earn(); // only timely responses earn a retry
    this.lastFailure = undefined;
    this.outage.clear();
    this.otherCells.onOwnCell();
    if (isHinted) return false;
    this.answeredAt = now();
    if (!hasRenewed || sent < this._startedAt) return false;
    [this._preferred, target.renewedAt] = [target, this.answeredAt];
    return true;
  }

  /**
   * Records an overdue attempt. It isn't cancelled, since its slow response may be the only one.
   * @param {Attempt} attempt
   * @param {Connections} connections its pool
   */
  onOverdue(attempt, connections) {
    if (!attempt.isHinted) {
      connections.reconnectAfter(attempt);
      if (this.answeredAt <= attempt.sent) this._isSilent = true;
      // If the address has renewed a lease since this attempt was sent, it is slow but working.
      // Keep it, because switching to another address would cost handshakes.
      if (attempt.target.renewedAt <= attempt.sent) this._moveOn(attempt);
    }
    attempt.hasMissed = true;
  }

  /**
   * @param {Attempt} attempt
   * @param {Error} error
   */
  onFailure(attempt, error, connections = this.connections) {
    if (error instanceof HungUp) return;
    this.hint.drop(attempt.target);
    this.otherCells.onFailure(error);
    // A load balancer may route a new connection to another node.
    if (this.mayBeOtherCell(error) || error instanceof OtherCell) connections.closeIdle();
    this.restore.onFailure(attempt.target, error);
    const saysLess = this.mayBeOtherCell(this.lastFailure) && !this.mayBeOtherCell(error);
    if (!saysLess) this.lastFailure = error;
    this.outage.noteError(attempt.target, error);
    if (lacksDescriptors(error)) this._freeDescriptors();
    else this._moveOn(attempt);
  }

  /**
   * Lets an attempt run on although its request has completed or been cancelled. This keeps its
   * connection reusable, and lets the client close a lease that the attempt opens.
   * @param {Attempt} attempt
   */
  keepDetached(attempt) {
    // Leave a finished attempt alone, because another request may be using its connection by now.
    if (!this.connections.attempts.has(attempt)) return;
    if (--attempt.users > 0) return;
    attempt.unref();
    this._detached.add(attempt);
    const forget = () => this._detached.delete(attempt);
    attempt.response.then(forget, forget);
    if (this._detached.size <= MAX_DETACHED) return;
    const [oldest] = this._detached;
    this._detached.delete(oldest);
    oldest.hangUp();
  }

  /** @param {Attempt} attempt */
  _moveOn(attempt) {
    if (!attempt.hasMissed && !attempt.isHinted) this._preferred = this.choose(attempt.target);
    attempt.hasMissed = true;
  }

  /** Closes idle, overdue and long-poll connections. Waiters keep their places in the queues. */
  _freeDescriptors() {
    this._shortageEndsAt = now() + SHORTAGE_LASTS_MS;
    this.connections.closeIdle();
    for (const attempt of this.connections.attempts) {
      if (attempt.hasMissed || attempt.waitMs > SHORT_WAIT_MS) attempt.hangUp();
    }
  }
}

module.exports = { ANONYMOUS_REFUSALS, Router };

// Chooses the address of each try, and learns from the outcome of all tries.
"use strict";

const { OtherCell } = require("./answer.js");
const { Batcher } = require("./batcher.js");
const { now } = require("./clock.js");
const { Connections, HungUp, lacksDescriptors } = require("./connections.js");
const { LeaderHint } = require("./hint.js");
const { RetryBudget } = require("./pace.js");

const SHORTAGE_LASTS_MS = 60000;
// Polls yield to starved requests, except for the first POLL_WINDOW_MS of each POLL_CYCLE_MS.
const POLL_CYCLE_MS = 6000;
const POLL_WINDOW_MS = 1000; // a postponed poll asks again within this time
const MAX_ORPHANS = 64;
// A node of another cell may reject a request with these, without naming its cell.
const ANONYMOUS_REFUSALS = ["unknownHost", "unauthenticated"];

/**
 * @typedef {import("./connections.js").Try} Try
 * @typedef {import("./endpoint.js").Target} Target
 */

class Router {
  /**
   * @param {import("./endpoint.js").Endpoint[]} endpoints
   * @param {import("./credentials.js").Credentials} credentials
   * @param {string} named by cell:ID, or empty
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
    /** For all requests but the renewer's. */
    this.connections = new Connections(credentials, this.hint);
    /** @type {Error | undefined} of the last try, unless an answer has come since */
    this.lastFailure = undefined;
    this.answeredAt = -Infinity;
    /** @type {Set<object>} unfinished requests, other than polls, that have lacked a descriptor */
    this.starved = new Set();
    /** @type {Target | undefined} */
    this._preferred = undefined;
    this._budget = new RetryBudget();
    this._isSilent = false;
    this._shortageEndsAt = -Infinity;
    this._givesWayUntil = -Infinity;
    /** @type {Set<Try>} the oldest first */
    this._orphans = new Set();
  }

  /** @param {Error & {code?: string}} [error] */
  mayBeStranger(error) {
    if (!this.named || !error) return false;
    return ANONYMOUS_REFUSALS.includes(String(error.code)) || error instanceof OtherCell;
  }

  targets() {
    return this.endpoints.flatMap((endpoint) => endpoint.targets());
  }

  /**
   * Gives the preferred target, or the next one if that is `avoided`.
   * @param {Target} [avoided]
   */
  choose(avoided) {
    const all = this.targets();
    const at = Math.max(all.findIndex((each) => each === this._preferred), 0);
    return all[all[at] === avoided ? (at + 1) % all.length : at];
  }

  /** Gives the target for the first attempt of an opening, an acquire or a release. */
  chooseFirst() {
    return this.hint.target() || this.choose();
  }

  /**
   * Sends such a first attempt. Unless it goes to the preferred target, its outcome affects only
   * the hint, and never the routing of renewals.
   * @param {import("./connections.js").Message} message
   */
  sendFirst(message) {
    const attempt = this.connections.send(this.chooseFirst(), message);
    attempt.isHinted = attempt.target !== this.choose();
    return attempt;
  }

  /** @param {boolean} isRetry */
  admits(isRetry) {
    if (this.isGivingWay()) return false;
    return !(isRetry || this._isSilent) || this._budget.spend();
  }

  /**
   * Leaves all descriptors to the renewer for a while. Polls would take each one that comes free.
   * @param {number} ms
   */
  giveWay(ms) {
    this._givesWayUntil = now() + ms;
    for (const attempt of this.connections.tries) attempt.hangUp();
  }

  isGivingWay() {
    return now() < this._givesWayUntil;
  }

  stopGivingWay() {
    this._givesWayUntil = -Infinity;
  }

  /**
   * True while a request is starved, except in a recurring window. Without that window, continuous
   * load would keep a waiter from ever learning of its grant. All polls share it, so that starved
   * requests have the remaining time to themselves, however many waiters there are.
   */
  postponesPolls() {
    return this.starved.size > 0 && now() % POLL_CYCLE_MS >= POLL_WINDOW_MS;
  }

  isShortOfDescriptors() {
    return now() < this._shortageEndsAt;
  }

  /**
   * @param {Try} attempt
   * @param {boolean} hasRenewed a read or a refusal may come from a node that renews nothing
   */
  onAnswer({ target, hasMissed, isHinted }, hasRenewed) {
    this._isSilent = false;
    if (!hasMissed) this._budget.earn(); // more tries would make slow answers slower
    this.lastFailure = undefined;
    if (isHinted) return;
    this.answeredAt = now();
    if (hasRenewed) [this._preferred, target.renewedAt] = [target, this.answeredAt];
  }

  /**
   * The try goes on, since a slow answer may be the only one.
   * @param {Try} attempt
   * @param {Connections} connections its pool
   */
  onOverdue(attempt, connections) {
    if (!attempt.isHinted) {
      // A firewall that has forgotten this connection has forgotten the idle ones too.
      if (connections.respondedAt <= attempt.sent) connections.closeIdle();
      if (this.answeredAt <= attempt.sent) this._isSilent = true;
      // A node that answers other tries is only busy, and the next one would need new connections.
      if (attempt.target.renewedAt <= attempt.sent) this._moveOn(attempt);
    }
    attempt.hasMissed = true;
  }

  /**
   * @param {Try} attempt
   * @param {Error} error
   */
  onFailure(attempt, error, connections = this.connections) {
    if (error instanceof HungUp) return;
    this.hint.drop(attempt.target);
    // A balancer may give a new connection to another node.
    if (this.mayBeStranger(error) || error instanceof OtherCell) connections.closeIdle();
    const saysLess = this.mayBeStranger(this.lastFailure) && !this.mayBeStranger(error);
    if (!saysLess) this.lastFailure = error;
    if (lacksDescriptors(error)) this._freeDescriptors();
    else this._moveOn(attempt);
  }

  /**
   * Lets a try outlast its request. That saves its connection, and a spare lease can be closed.
   * @param {Try} attempt
   */
  keepOrphan(attempt) {
    if (!this.connections.tries.has(attempt)) return; // its connection may serve another by now
    if (--attempt.users > 0) return;
    attempt.unref();
    this._orphans.add(attempt);
    const forget = () => this._orphans.delete(attempt);
    attempt.response.then(forget, forget);
    if (this._orphans.size <= MAX_ORPHANS) return;
    const [oldest] = this._orphans;
    this._orphans.delete(oldest);
    oldest.hangUp();
  }

  /** @param {Try} attempt */
  _moveOn(attempt) {
    if (!attempt.hasMissed && !attempt.isHinted) this._preferred = this.choose(attempt.target);
    attempt.hasMissed = true;
  }

  /** A waiter keeps its place in the queue without a connection. */
  _freeDescriptors() {
    this._shortageEndsAt = now() + SHORTAGE_LASTS_MS;
    this.connections.closeIdle();
    for (const attempt of this.connections.tries) {
      if (attempt.hasMissed || attempt.isLongWait) attempt.hangUp();
    }
  }
}

module.exports = { ANONYMOUS_REFUSALS, Router };

// A set of streams to all addresses, so that neither a retry nor a failover needs a handshake.
// Events only record what has happened, and review() draws the consequences.
"use strict";

const { setImmediate } = require("node:timers");
const { Address } = require("./address.js");
const { Alarm } = require("./alarm.js");
const { NO_CELL } = require("./answer.js");
const { now } = require("./clock.js");
const { keepAlive } = require("./keep_alive.js");
const { DEFAULT_TTL_MS } = require("./options.js");
const { patienceFor } = require("./pace.js");
const { Health } = require("./stream.js");

const IDLE_TIMEOUT_MS = 60000; // a set closes its streams this long after its last request
// A needy set looks for new TLS files and addresses this often. Otherwise its requests do.
const REVIEW_EVERY_MS = 1000;

/**
 * @typedef {import("./race.js").Race} Race
 * @typedef {import("./stream.js").Stream} Stream
 */

/**
 * True if a retiring stream is no longer needed. The replacement may be retiring too, because with
 * an expired certificate every stream is.
 * @param {Stream} stream
 * @param {Stream} old
 */
function replaces(stream, old) {
  if (stream === old || !stream.isGood() || stream.address.isDropped) return false;
  return old.address.isDropped || (stream.address === old.address &&
    (stream.phase === "serving" || stream.dialedAt >= old.retiredAt));
}

class Streams {
  /** @param {import("./cell.js").Cell} cell */
  constructor(cell) {
    this.cell = cell;
    /** @type {Address[]} in the order of the endpoints; empty while the set is idle */
    this.addresses = [];
    /** @type {Stream[]} including dials, oldest first; replaced, and never modified in place */
    this.streams = [];
    /** @type {object | undefined} */
    this.files = undefined;
    /** The shortest since the set last had no request. */
    this.patienceMs = patienceFor(DEFAULT_TTL_MS);
    /** When the latest request began. */
    this.askedAt = -Infinity;
    this._usedAt = -Infinity;
    /** @type {Set<Race>} oldest first */
    this._races = new Set();
    this._callers = 0; // the races other than renewals
    this._letExit = () => {};
    // Let the event loop read pending responses first, in case the program has blocked it.
    this._alarm = new Alarm(() => setImmediate(() => this.review()));
  }

  /** @param {number} time */
  reviewBy(time) {
    this._alarm.ringBy(time);
  }

  /**
   * True if the time has come. If not, it schedules a review for then.
   * @param {number} at
   * @param {number} time
   */
  isDue(at, time) {
    if (at < time) this.reviewBy(time);
    return at >= time;
  }

  /** Applies all rules. An extra call changes nothing. */
  review(at = now()) {
    const { cell } = this;
    if (cell.signal.aborted ||
        (this._races.size === 0 && this.isDue(at, this._usedAt + IDLE_TIMEOUT_MS))) {
      return this._shutDown();
    }
    this.files = cell.credentials.current();
    this._updateAddresses(at);
    if (cell.survey?.set === this) cell.survey.review(at);
    for (const stream of this.streams) {
      this._rejectOtherCell(at, stream);
      stream.checkTimes(at);
    }
    for (const stream of this.streams) stream.rate();
    this._retireStreams(at);
    const needs = this._demand(at);
    for (const address of this.addresses) address.reviewDials(at, needs);
    if (needs.isNeedy) {
      this.explainAddresses(at);
      this.reviewBy(at + REVIEW_EVERY_MS);
    }
    for (const race of this._races) race.dispatch(at);
  }

  /** Opens the set if it is idle. */
  use() {
    this._usedAt = now();
    this.review();
  }

  /** @param {Stream} stream */
  add(stream) {
    this.streams = [...this.streams, stream];
    stream.connection.keepAlive(this._callers > 0);
  }

  /** @param {Race} race */
  enter(race) {
    const { began, patienceMs } = race;
    const isLessPatient = patienceMs < this.patienceMs;
    if (isLessPatient || this._races.size === 0) this.patienceMs = patienceMs;
    this._races.add(race);
    this.askedAt = this._usedAt = began;
    if (!race.request.isRenewal && ++this._callers === 1) this._keepAlive(true);
    const hasNewFiles = this.cell.credentials.current() !== this.files;
    const isNeedy = this.isNeedy();
    if (isLessPatient || hasNewFiles || (isNeedy && this._races.size === 1)) {
      return this.review(began);
    }
    // A burst of calls shares one review. It also keeps the event loop from seeing the progress of
    // dials, so an earlier review would start more.
    if (isNeedy) this.reviewBy(began);
    race.dispatch(began);
  }

  /**
   * @param {Race} race
   * @param {number} at
   * @param {Stream} [winner] the stream of its usable response
   */
  leave(race, at, winner) {
    const needsReview = winner?.isStuck || (this._races.size === 1 && this.isNeedy());
    this._races.delete(race);
    this._usedAt = at;
    if (!race.request.isRenewal && --this._callers === 0) this._keepAlive(false);
    if (winner) { // the cell has recovered, so the next fault must meet quick dials
      [winner.isStuck, winner.progressAt, winner.address.failures] = [false, at, 0];
      for (const address of this.addresses) address.handshakes = 0;
    }
    if (needsReview) this.review(at);
  }

  isNeedy() {
    return this._races.size > 0 && !this.streams.some((stream) => stream.isGood());
  }

  /** Returns the stream that a request should use, or undefined if none is open. */
  best() {
    let best;
    for (const stream of this.streams) {
      if (stream.takesRequests() && (!best || this._isBetter(stream, best))) best = stream;
    }
    return best;
  }

  /**
   * Records for error messages why addresses are of no use.
   * @param {number} at
   */
  explainAddresses(at) {
    for (const address of this.addresses) {
      const [state, [dial], { target, failure }] = [address.state(), address.dials(), address];
      const isUnreached = state === "down" || state === "refused";
      if (isUnreached && failure) this.cell.outage.noteError(target, failure);
      if (state === "silent" || (isUnreached && dial && at >= dial.dialedAt + this.patienceMs)) {
        this.cell.outage.noteSilence(target);
      }
    }
  }

  /**
   * @param {Stream} one
   * @param {Stream} other
   */
  _isBetter(one, other) {
    if (one.health !== other.health) return one.health < other.health;
    const goesByOrder = this.cell.hasMixedKinds && one.address !== other.address;
    if (one.health === Health.GOOD && goesByOrder) return one.address.order < other.address.order;
    if (one.health === Health.GOOD && one.leads() !== other.leads()) return one.leads();
    if (one.failedAt !== other.failedAt) return one.failedAt < other.failedAt;
    return one.address.order < other.address.order;
  }

  /** @param {boolean} hasCallers neither renewals nor idle streams keep the process alive */
  _keepAlive(hasCallers) {
    for (const { connection } of this.streams) connection.keepAlive(hasCallers);
    if (hasCallers) this._letExit = keepAlive(); // between dials, there may be no connection
    else this._letExit();
  }

  _shutDown() {
    for (const race of this._races) race.giveUp(this.cell.signal.reason);
    for (const stream of this.streams) stream.close();
    this._alarm.stop();
    this.addresses = [];
  }

  /**
   * Follows DNS. A name that hasn't been looked up yet counts as one address.
   * @param {number} at
   */
  _updateAddresses(at) {
    const known = new Map(this.addresses.map((address) => [address.target, address]));
    for (const address of this.addresses) address.isDropped = true;
    for (const endpoint of this.cell.endpoints) endpoint.refresh(() => this.cell.reviewStreams());
    this.addresses = this.cell.endpoints.flatMap(({ targets }) => targets)
      .map((target) => known.get(target) ?? new Address(this, target, at));
    this.addresses.forEach((address, order) => Object.assign(address, { order, isDropped: false }));
  }

  /**
   * Fails a stream to another cell, so that no request can take effect there.
   * @param {number} at
   * @param {Stream} stream
   */
  _rejectOtherCell(at, stream) {
    const error = stream.takesRequests() && this.cell.checkId(stream.state.cell);
    if (!error) return;
    stream.abort(at, error);
    this.cell.restore.check(at, stream, error);
    stream.drain();
  }

  /** @param {number} at */
  _retireStreams(at) {
    for (const stream of this.streams) {
      const { address, phase, state, files } = stream;
      const isOutdated = state.retire || address.isDropped || files !== address.currentFiles();
      if (stream.isDial() && address.isDropped) stream.close();
      if (phase === "serving" && isOutdated) [stream.phase, stream.retiredAt] = ["retiring", at];
    }
    for (const old of this.streams) {
      if (old.phase === "retiring" && this.streams.some((each) => replaces(each, old))) old.drain();
    }
  }

  /**
   * @param {number} at
   * @returns {import("./address.js").Demand}
   */
  _demand(at) {
    const states = this.streams
      .filter((stream) => stream.phase === "serving" && stream.state.cell !== NO_CELL)
      .map(({ state }) => state);
    const nodes = new Set(states.map(({ node }) => node));
    const members = Math.max(0, ...states.map((state) => state.members));
    const isNeedy = this.isNeedy();
    const hasRenewal = isNeedy && this._races.size > this._callers;
    const hasMajority = members > 0 && 2 * nodes.size > members;
    const isElecting = isNeedy && this.streams.some((stream) => stream.isElecting(at));
    return { isNeedy, hasMajority, hasRenewal, isElecting };
  }
}

module.exports = { Streams };

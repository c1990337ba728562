// Sends requests to the endpoints, and tracks which cell they belong to.
"use strict";

const { Scope, abortable, scoped, sleep } = require("./abort.js");
const { OtherCell } = require("./answer.js");
const { now } = require("./clock.js");
const { captureContext } = require("./context.js");
const { Credentials } = require("./credentials.js");
const { parseEndpoints } = require("./endpoint.js");
const { closed, hasCode, noteUnanswered, unavailable } = require("./errors.js");
const { SHORT_WAIT_MS, attemptTimeoutMs, jitter } = require("./pace.js");
const { Race, waitMsOf } = require("./race.js");
const { Renewer } = require("./renewer.js");
const { Router } = require("./router.js");
const { chooseNearby } = require("./start.js");
const { survey } = require("./survey.js");
const { AsyncSemaphore } = require("./semaphore.js");

const OPEN_WITHIN_MS = 30000;
const CLOSE_WITHIN_MS = 10000;
// MAX_OPENINGS limits the concurrent requests that open or close sessions, and MAX_BURST the other
// short requests. Each may need a TLS handshake, so a larger burst would delay the renewals.
const MAX_OPENINGS = 64;
const MAX_BURST = 128;
const LONGEST_WAIT_MS = 5000;
// While file descriptors are short, only this many waiters long-poll. The others poll briefly.
const MAX_CONNECTED_WAITERS = 8;
const POLL_EVERY_MS = 1000;

/** @typedef {import("./race.js").Request} Request */

class Cell {
  /** @param {ReturnType<typeof import("./options.js").readConfig>} config */
  constructor({ endpoints: texts, named, pems, log }) {
    const credentials = new Credentials(pems);
    const endpoints = parseEndpoints(texts, credentials);
    this.log = log;
    this.credentials = credentials;
    /** @type {Router} */
    this.router = new Router(endpoints, credentials, named, (id) => this.checkId(id));
    /** Runs shared work outside the calling task's AsyncLocalStorage context. */
    this.inBackground = captureContext();
    this._renewer = new Renewer(this.router, credentials, log);
    /** @type {Set<object>} the acquires and observers that are waiting, the oldest first */
    this.waiters = new Set();
    /** Aborts when the client closes, which cancels all requests. */
    this.signal = new Scope();
    this._openings = new AsyncSemaphore(MAX_OPENINGS);
    this._burst = new AsyncSemaphore(MAX_BURST);
    /** @type {Promise<void> | undefined} */
    this._survey = undefined;
    this._id = "";
  }

  close() {
    this.signal.abort(closed());
    this._renewer.close();
    this.router.connections.close();
    this.log.flush();
  }

  /** @param {import("./lease.js").Lease} lease is renewed until it ends */
  renew(lease) {
    this.inBackground(() => this._renewer.add(lease));
  }

  /** @param {number} time */
  wakeRenewerBy(time) {
    this.inBackground(() => this._renewer.wakeBy(time));
  }

  /**
   * Returns a time limit, after which the work fails with the code `unavailable`.
   * @param {number} ms
   */
  within(ms) {
    return { ms, error: () => this.router.unavailable() };
  }

  /** @param {string} id yields an error unless its first half matches the pinned cell ID */
  checkFamily(id) {
    const { named } = this.router;
    return id.startsWith(named.slice(0, 8)) ? undefined
      : new OtherCell(`a node belongs to cell ${id}, but the endpoints name cell ${named}`);
  }

  /**
   * Returns an error if `id` belongs to a cell other than the client's own.
   * @param {string} id
   */
  checkId(id) {
    return this.checkFamily(id) ||
      (this._id && this._id !== id ? this.router.restore.notOwnCell(this._id, id) : undefined);
  }

  /**
   * Binds the client permanently to the cell with the given ID. It fails if the endpoints also lead
   * to another cell.
   * @param {string} id
   * @param {Scope} signal
   */
  async confirm(id, signal) {
    // The survey continues if the caller gives up.
    this._survey = this._survey || this.inBackground(() => this._runSurvey(id).then(
      () => { this._id = this.router.hint.cell = id; },
      (error) => {
        this._survey = undefined;
        throw unavailable(error);
      }));
    await abortable(this._survey, signal).catch((error) => {
      noteUnanswered(error);
      throw error;
    });
    if (this.checkId(id)) throw unavailable(this.checkId(id));
  }

  /**
   * Sends overlapping attempts until the cell responds to one, or the signal aborts.
   * @param {Request} request
   * @param {Scope} signal
   */
  ask(request, signal) {
    const race = () => this._race(request, signal);
    return waitMsOf(request) > SHORT_WAIT_MS
      ? race() : this._burst.run(signal, race, attemptTimeoutMs(request.ttlMs));
  }

  /**
   * Reads from the client's own cell. The first read binds the client to a cell, as a lock would.
   * @param {Request} request
   * @param {Scope} signal
   */
  async read(request, signal) {
    const answer = await this.ask({ ...request, isSessionless: true }, signal);
    // A missing key is a result too, so it must not come from another cell.
    const isResult = !answer.error || (request.isAboutKeys && hasCode(answer.error, "notFound"));
    if (answer.cell && isResult) await this.confirm(answer.cell, signal);
    return answer;
  }

  /**
   * Returns the waitMs of a waiter's next poll. While descriptors are short, it may sleep first.
   * @param {object} waiter
   * @param {number} leftMs until the waiter gives up
   * @param {number} longestMs
   * @param {import("./abort.js").Parent[]} signals
   */
  async nextWaitMs(waiter, leftMs, longestMs, signals) {
    if (this.router.isShortOfDescriptors() &&
        [...this.waiters].indexOf(waiter) >= MAX_CONNECTED_WAITERS) {
      const until = now() + leftMs;
      // Postpone the poll while other requests lack a file descriptor. Those have time limits, and
      // polls would otherwise take every freed descriptor.
      const mustYield = () => this.router.postponesPolls() && now() < until &&
        !signals.some((signal) => signal && signal.aborted);
      do {
        await sleep(Math.min(jitter(POLL_EVERY_MS), Math.max(until - now(), 0)), signals);
      } while (mustYield());
      return SHORT_WAIT_MS;
    }
    return Math.max(SHORT_WAIT_MS, Math.ceil(Math.min(leftMs, longestMs, LONGEST_WAIT_MS)));
  }

  /**
   * Sends a request that opens or closes a session, within the limit of MAX_OPENINGS.
   * @param {Request} request
   * @param {Scope} signal
   */
  askInTurn(request, signal) {
    return this._openings.run(signal, () => this._race(request, signal));
  }

  /** @param {string} id */
  async _runSurvey(id) {
    const agreeing = await survey(this, id);
    const start = this.signal.aborted ? undefined : await chooseNearby(this.router, agreeing);
    if (!start) return;
    this.router.startAt(start);
    this._renewer.moveTo(start);
  }

  /**
   * @param {Request} request
   * @param {Scope} signal
   * @returns {Promise<import("./answer.js").Answer>}
   */
  _race(request, signal) {
    return scoped([signal, this.signal], (scope) => new Promise((resolve, reject) => {
      const fail = (/** @type {unknown} */ error) => {
        // A wait that times out in a healthy cell is not a request's timeout.
        if (!waitMsOf(request) || this.router.describeOutage()) noteUnanswered(error);
        reject(error);
      };
      new Race(this.router, request, resolve, fail).run(scope);
    }));
  }
}

module.exports = { CLOSE_WITHIN_MS, Cell, LONGEST_WAIT_MS, OPEN_WITHIN_MS };

// Sends requests to the endpoints, and tracks which cell they belong to.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { Scope, abortable, scoped } = require("./abort.js");
const { NO_CELL, OtherCell } = require("./answer.js");
const { Credentials } = require("./credentials.js");
const { parseEndpoints } = require("./endpoint.js");
const { closed, hasCode, noteUnanswered, unavailable } = require("./errors.js");
const { keepingAlive } = require("./keep_alive.js");
const { OtherCells } = require("./other_cells.js");
const { Outage } = require("./outage.js");
const { Race } = require("./race.js");
const { Renewer } = require("./renewer.js");
const { RestoreCheck } = require("./restore.js");
const { AsyncSemaphore } = require("./semaphore.js");
const { Streams } = require("./streams.js");
const { Survey } = require("./survey.js");

const OPEN_WITHIN_MS = 30000;
const CLOSE_WITHIN_MS = 10000;
// The limit on concurrent requests that open or close sessions. In a larger burst, an opening could
// take longer than its TTL.
const MAX_OPENINGS = 64;

/** @typedef {import("./race.js").Request} Request */

class Cell {
  /** @param {ReturnType<typeof import("./options.js").readConfig>} config */
  constructor({ endpoints, named, pems, log }) {
    this.credentials = new Credentials(pems);
    this.endpoints = parseEndpoints(endpoints, this.credentials);
    this.hasMixedKinds = new Set(this.endpoints.map(({ isSocket }) => isSocket)).size > 1;
    /** The cell ID pinned with cell:ID, or empty. */
    this.named = named;
    /** The cell's ID, or empty until a survey has confirmed it. */
    this.id = "";
    /** @type {Survey | undefined} the one that is running */
    this.survey = undefined;
    this.log = log;
    /**
     * Runs the work that callers share in the AsyncLocalStorage context of connect(), and not in
     * that of a caller. The client's other components take the same snapshot in their constructors.
     * @type {<T>(work: () => T) => T}
     */
    this.inBackground = AsyncLocalStorage.snapshot();
    /** Aborts when the client closes. */
    this.signal = new Scope();
    /** @type {Streams} */
    this.main = new Streams(this);
    /** @type {Streams} for large transfers, so that they delay no renewal */
    this.bulk = new Streams(this);
    /** @type {Renewer} */
    this.renewer = new Renewer(this);
    this.outage = new Outage(this.endpoints);
    this.otherCells = new OtherCells();
    this.restore = new RestoreCheck();
    this._openings = new AsyncSemaphore(MAX_OPENINGS);
  }

  /** Cancels all requests. */
  close() {
    this.signal.abort(closed());
    this.reviewStreams();
    this.log.flush();
  }

  reviewStreams() {
    this.main.review();
    this.bulk.review();
  }

  noteAnswer() {
    this.otherCells.onOwnCell();
    this.outage.clear();
  }

  /**
   * @param {import("./endpoint.js").Target} target
   * @param {Error} error
   */
  noteFailure(target, error) {
    this.otherCells.onFailure(error);
    this.outage.noteFailure(target, error);
  }

  /**
   * Returns a time limit, after which the work fails with the code `unavailable`.
   * @param {number} ms
   */
  within(ms) {
    return { ms, error: () => this.outage.unavailable() };
  }

  /** @param {string} id yields an error unless its first half matches the pinned cell ID */
  checkFamily(id) {
    return id.startsWith(this.named.slice(0, 8)) ? undefined
      : new OtherCell(`a node belongs to cell ${id}, but the endpoints name cell ${this.named}`);
  }

  /**
   * Returns an error if `id` belongs to a cell other than the client's own.
   * @param {string} id
   */
  checkId(id) {
    if (id === this.id || id === NO_CELL) return undefined;
    return this.checkFamily(id) ?? (this.id ? this.restore.notOwnCell(this.id, id) : undefined);
  }

  /**
   * Binds the client permanently to the cell with the given ID. It fails if the endpoints also lead
   * to another cell.
   * @param {string} id
   * @param {Streams} set the one in which that cell has responded
   * @param {Scope} signal
   */
  async confirm(id, set, signal) {
    const error = (this.id ? undefined : await this._awaitSurvey(id, set, signal)) ??
      this.checkId(id);
    if (error) throw unavailable(error);
  }

  /**
   * Retries a request until the cell responds, or a signal aborts.
   * @param {Request} request
   * @param {Scope[]} signals
   * @returns {Promise<import("./answer.js").Answer>}
   */
  ask(request, ...signals) {
    return new Promise((resolve, reject) => {
      const aborted = signals.find((signal) => signal.aborted);
      if (aborted) reject(aborted.reason);
      else new Race(this, request, resolve, reject).run(signals);
    });
  }

  /**
   * Sends a request that opens or closes a session, within the limit of MAX_OPENINGS.
   * @param {Request} request
   * @param {Scope} signal
   */
  askInTurn(request, signal) {
    return this._openings.run(signal, () => this.ask(request, signal));
  }

  /**
   * Reads from the client's own cell. The first read binds the client to a cell, as a lock would.
   * @param {Request} request
   * @param {Scope} signal
   */
  async read(request, signal) {
    let answer = await this.ask(request, signal);
    // The old certificate's ban or expiry often follows a rotation, and fails the pending polls.
    if (hasCode(answer.error, "permissionDenied", "unauthenticated") && answer.files &&
        answer.files !== this.credentials.current()) answer = await this.ask(request, signal);
    // A missing key is a result too, so it must not come from another cell.
    const isResult = !answer.error || hasCode(answer.error, "notFound");
    if (answer.cell && isResult) await this.confirm(answer.cell, this.bulk, signal);
    return answer;
  }

  /**
   * The survey continues if the caller gives up.
   * @param {string} id
   * @param {Streams} set
   * @param {Scope} signal
   */
  _awaitSurvey(id, set, signal) {
    const { outcome } = this.survey = this.survey ?? this.inBackground(() => new Survey(set, id));
    set.use();
    return keepingAlive(() => scoped([signal, this.signal], (scope) => abortable(outcome, scope)))
      .catch((error) => {
        noteUnanswered(error);
        throw error;
      });
  }
}

module.exports = { CLOSE_WITHIN_MS, Cell, OPEN_WITHIN_MS };

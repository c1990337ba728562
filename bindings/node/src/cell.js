// Sends requests to the endpoints, and knows which cell they belong to.
"use strict";

const { abortable, onAbort, scoped } = require("./abort.js");
const { BadAnswer } = require("./answer.js");
const { now } = require("./clock.js");
const { Credentials } = require("./credentials.js");
const { Endpoint } = require("./endpoint.js");
const { closed, invalid, unavailable } = require("./errors.js");
const { survey, twoCells } = require("./survey.js");
const { Turns } = require("./turns.js");

const OPEN_WITHIN_MS = 30000;
const CLOSE_WITHIN_MS = 10000;
const FIRST_PAUSE_MS = 10;
// So many sessions open or close at once. A larger burst would slow the answers down, and each slow
// answer brings further tries.
const MAX_OPENINGS = 64;
const TLS_REFUSAL = /^ERR_(SSL|TLS)_|CERT|SIGNATURE|^EPROTO$/;

/**
 * @typedef {import("./answer.js").Answer} Answer
 * @typedef {import("./endpoint.js").Target} Target
 *
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {object} [body]
 * @property {number} ttlMs
 * @property {number} [waitMs] for so long the node may keep the request on purpose
 * @property {(answer: Answer) => Error | undefined} [check] an answer that fails it counts as none
 * @property {(answer: Answer) => void} [unused] only for a request that opens a session. It gets
 *   the answers that don't count.
 */

class Cell {
  /** @param {import("../index").Config} config */
  constructor({ endpoints, ca, cert, key }) {
    const { env } = process;
    const texts = (String(endpoints || "") || env.HOLDFAST_ENDPOINTS || "").match(/[^,\s]+/g);
    if (!texts) throw invalid("no endpoints: pass some, or set HOLDFAST_ENDPOINTS");
    const credentials = new Credentials(
      [ca || env.HOLDFAST_CACERT, cert || env.HOLDFAST_CERT, key || env.HOLDFAST_KEY]);
    /** @type {Endpoint[]} */
    this.endpoints = texts.map((/** @type {string} */ text) => new Endpoint(text, credentials));
    this._closing = new AbortController();
    /** Aborts with the client, and ends all requests. */
    this.signal = this._closing.signal;
    /** @type {Error | undefined} of the last try, unless an answer has come since */
    this.lastFailure = undefined;
    this._openings = new Turns(MAX_OPENINGS);
    /** @type {Target | undefined} gave the last answer */
    this._preferred = undefined;
    /** @type {Promise<void> | undefined} */
    this._survey = undefined;
    this._id = "";
  }

  close() {
    this._closing.abort(closed());
    for (const endpoint of this.endpoints) endpoint.close();
  }

  targets() {
    return this.endpoints.flatMap((endpoint) => endpoint.targets());
  }

  /**
   * A limit for scoped(), after which the cell counts as unavailable.
   * @param {number} ms
   */
  within(ms) {
    return { ms, error: () => unavailable(this.lastFailure) };
  }

  /**
   * Gives an error for another cell than the client's own.
   * @param {string} id
   */
  checkId(id) {
    return this._id && this._id !== id ? twoCells(this._id, id) : undefined;
  }

  /**
   * Makes `id` the client's cell for life, unless the endpoints show another.
   * @param {string} id
   * @param {AbortSignal} signal
   */
  async confirm(id, signal) {
    // The survey outlasts an impatient caller.
    this._survey = this._survey || survey(this, id).then(
      () => { this._id = id; },
      (error) => {
        this._survey = undefined;
        throw unavailable(error);
      });
    await abortable(this._survey, signal);
    if (this.checkId(id)) throw unavailable(this.checkId(id));
  }

  /**
   * Sends overlapping tries until the cell answers one, or the signal aborts. It gives no try up
   * before that: a slow answer may be the only one.
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  ask(request, signal) {
    return scoped([signal, this.signal], (scope) => this._race(request, scope));
  }

  /**
   * For the requests that open and close sessions.
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  askInTurn(request, signal) {
    return this._openings.run(signal, () => this.ask(request, signal));
  }

  /**
   * @param {Request} request
   * @param {AbortSignal} signal
   * @returns {Promise<Answer>}
   */
  _race(request, signal) {
    return new Promise((resolve, reject) => {
      const everyMs = Math.min(request.ttlMs / 20, 1000);
      /** @type {Map<Target, Error>} */
      const failures = new Map();
      /** @type {Target | undefined} */
      let last;
      /** @type {ReturnType<typeof setTimeout> | undefined} */
      let timer;
      let [dueMs, pauseMs, isOver] = [Infinity, FIRST_PAUSE_MS, false];
      const beginWithin = (/** @type {number} */ ms) => {
        if (now() + ms >= dueMs) return;
        dueMs = now() + ms;
        clearTimeout(timer);
        timer = setTimeout(begin, ms);
      };
      const fail = (/** @type {Target} */ target, /** @type {Error} */ error) => {
        if (isOver) return;
        failures.set(target, this.lastFailure = error);
        const refusal = request.unused && this._refusedEverywhere(failures);
        if (refusal) reject(unavailable(refusal));
        beginWithin(pauseMs);
        pauseMs = Math.min(2 * pauseMs, everyMs);
      };
      const begin = () => {
        const target = last = this._next(last);
        dueMs = Infinity;
        beginWithin((request.waitMs || 0) + everyMs);
        this._try(target, request, signal).then((answer) => {
          const flaw = request.check && request.check(answer);
          if ((flaw || isOver) && request.unused) request.unused(answer);
          if (flaw) return fail(target, new BadAnswer(flaw.message, { cause: flaw }));
          if (isOver) return;
          [isOver, this._preferred, this.lastFailure] = [true, target, undefined];
          resolve(answer);
        }, (error) => fail(target, error));
      };
      onAbort(signal, () => {
        isOver = true;
        clearTimeout(timer);
        reject(signal.reason);
      });
      if (!isOver) begin();
    });
  }

  /**
   * @param {Target} target
   * @param {Request} request
   * @param {AbortSignal} signal
   */
  _try({ endpoint, address }, request, signal) {
    if (!request.unused) return endpoint.try(address, request, signal);
    // It outlasts the request, so that its lease can be closed.
    return scoped([this.signal], (own) => endpoint.try(address, request, own),
      this.within(OPEN_WITHIN_MS));
  }

  /**
   * The target after the last one of a request, or the preferred one.
   * @param {Target} [last]
   */
  _next(last) {
    const all = this.targets();
    const at = all.findIndex((each) => each === (last || this._preferred));
    return all[last ? (at + 1) % all.length : Math.max(at, 0)];
  }

  /**
   * Gives a TLS error if no target can be reached, since waiting won't mend that.
   * @param {Map<Target, Error & {code?: string}>} failures
   */
  _refusedEverywhere(failures) {
    const all = this.targets().map((target) => failures.get(target));
    if (all.some((error) => !error || error instanceof BadAnswer)) return undefined;
    return all.find((error) => error && TLS_REFUSAL.test(String(error.code)));
  }
}

module.exports = { CLOSE_WITHIN_MS, Cell, OPEN_WITHIN_MS };

// A pool of connections, and the tries that are under way on them.
"use strict";

const http = require("node:http");
const https = require("node:https");
const { BadAnswer } = require("./answer.js");
const { now } = require("./clock.js");

const LONGEST_TRY_MS = 30000;
const MAX_ANSWER_LENGTH = 8 << 20;
const POOL = { keepAlive: true, maxFreeSockets: 64, timeout: 60000 };

/**
 * @typedef {import("./endpoint.js").Target} Target
 * @typedef {{method: string, path: string, body?: object}} Message
 * @typedef {{status: number, text: string, sent: number}} Response
 *
 * @typedef {object} Try One HTTP request.
 * @property {Target} target
 * @property {number} sent
 * @property {Promise<Response>} response
 * @property {() => void} hangUp
 * @property {() => void} unref lets the process exit without the response
 * @property {boolean} hasMissed it was overdue, or has failed
 * @property {boolean} isLongWait the node keeps it on purpose
 */

/** The failure of a try that the client itself has ended. */
class HungUp extends Error {}

/** @param {Error & {code?: string}} error */
const lacksDescriptors = ({ code }) => code === "EMFILE" || code === "ENFILE";

class Connections {
  /** @param {import("./credentials.js").Credentials} credentials */
  constructor(credentials) {
    /** @type {Set<Try>} */
    this.tries = new Set();
    this._credentials = credentials;
    this._context = credentials.current();
    this._plain = new http.Agent(POOL);
    this._secure = new https.Agent({ ...POOL, secureContext: this._context });
    /** @type {WeakMap<object, number>} */
    this._idleSince = new WeakMap();
  }

  isEmpty() {
    return this.tries.size === 0 && this._idle().length === 0;
  }

  /**
   * @param {Target} target
   * @param {Message} message
   */
  send(target, { method, path, body }) {
    const { endpoint, address } = target;
    const sent = now();
    const request = (endpoint.hasTls ? https : http).request({
      ...endpoint.requestOptions(address, path),
      method,
      agent: endpoint.hasTls ? this._secureAgent() : this._plain,
    });
    const unref = () => {
      if (request.socket) request.socket.unref();
      else request.once("socket", unref);
    };
    const hangUp = () => {
      if (this.tries.delete(attempt)) request.destroy(new HungUp("no answer"));
    };
    const timer = setTimeout(hangUp, LONGEST_TRY_MS);
    timer.unref();
    const response = this._read(request, sent).finally(() => {
      clearTimeout(timer);
      this.tries.delete(attempt);
    });
    /** @type {Try} */
    const attempt = { target, sent, response, hangUp, unref, hasMissed: false, isLongWait: false };
    this.tries.add(attempt);
    request.end(body && JSON.stringify(body));
    return attempt;
  }

  /** Closes the connections that have been idle since before that time. */
  closeIdle(before = Infinity) {
    for (const socket of this._idle()) {
      if ((this._idleSince.get(socket) || 0) <= before) socket.destroy();
    }
  }

  close() {
    for (const attempt of this.tries) attempt.hangUp();
    this._plain.destroy();
    this._secure.destroy();
  }

  _idle() {
    return [this._plain, this._secure].flatMap((agent) => Object.values(agent.freeSockets).flat());
  }

  /** A connection keeps its first certificates, so renewed ones need a new agent. */
  _secureAgent() {
    if (this._context !== this._credentials.current()) {
      this._secure.maxFreeSockets = 0;
      this.closeIdle();
      this._context = this._credentials.current();
      this._secure = new https.Agent({ ...POOL, secureContext: this._context });
    }
    return this._secure;
  }

  /**
   * @param {import("node:http").ClientRequest} request
   * @param {number} sent
   * @returns {Promise<Response>}
   */
  _read(request, sent) {
    return new Promise((resolve, reject) => {
      request.on("error", reject);
      request.on("response", (/** @type {import("node:http").IncomingMessage} */ response) => {
        const { socket, statusCode } = response;
        let text = "";
        response.setEncoding("utf8").on("error", reject);
        response.on("data", (/** @type {string} */ piece) => {
          text += piece;
          if (text.length > MAX_ANSWER_LENGTH) request.destroy(new BadAnswer("it is too long"));
        });
        response.on("end", () => {
          this._idleSince.set(socket, now());
          resolve({ status: Number(statusCode), text, sent });
        });
      });
    });
  }
}

module.exports = { Connections, HungUp, lacksDescriptors };

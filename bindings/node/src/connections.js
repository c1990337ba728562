// A pool of connections, and the attempts that are in flight on them.
"use strict";

const http = require("node:http");
const https = require("node:https");
const { setImmediate } = require("node:timers");
const { BadAnswer, cellIdIn } = require("./answer.js");
const { now } = require("./clock.js");
const { captureContext } = require("./context.js");
const { keyExchangeGroups } = require("./groups.js");

const LONGEST_ATTEMPT_MS = 30000;
const MAX_ANSWER_LENGTH = 8 << 20;
// A node that knows no leader responds with 503 after seconds, and an overloaded one at once.
const SLOW_REJECTION_MS = 1000;
// A TLS handshake blocks the event loop for milliseconds. Hundreds in one turn would make all
// attempts overdue, and their retries would cause more handshakes.
const HANDSHAKES_PER_TURN = 2;
// The pool fits a whole burst of requests (see cell.js), so that the next burst needn't reconnect.
const POOL = { keepAlive: true, maxFreeSockets: 192, timeout: 60000 };

/**
 * @typedef {import("./endpoint.js").Target} Target
 * @typedef {{method: string, path: string, body?: object | string}} Message A string body is JSON.
 *
 * @typedef {object} Response
 * @property {number} status
 * @property {string} text
 * @property {number} sent
 * @property {string} cell the header Holdfast-Cell, or empty
 * @property {string} leader the header Holdfast-Leader, or empty
 *
 * @typedef {object} Attempt One HTTP request.
 * @property {Target} target
 * @property {number} sent
 * @property {number} receivedAt when the latest part of the response's body arrived
 * @property {Promise<Response>} response
 * @property {() => void} hangUp
 * @property {() => void} unref lets the process exit without the response
 * @property {boolean} hasMissed it is overdue, or has failed
 * @property {number} waitMs how long the node may hold it open
 * @property {boolean} isHinted it went to the leader hint instead of the preferred address
 * @property {boolean} isBatch it carries several changes
 * @property {number} users how many requests still want its response
 */

/** The failure of an attempt that the client itself has cancelled. */
class HungUp extends Error {}

/** @param {Error & {code?: string}} error */
const lacksDescriptors = ({ code }) => code === "EMFILE" || code === "ENFILE";

/**
 * True if an attempt failed before it had a connection, as when that is refused. Such an attempt
 * costs no node anything. If a name has several addresses, `errors` has the failure of each.
 * @param {Error & {code?: string, syscall?: string, errors?: Error[]}} error
 * @returns {boolean}
 */
const isUnconnected = (error) => error.syscall === "connect" || error.syscall === "getaddrinfo" ||
  lacksDescriptors(error) || (!!error.errors && error.errors.every(isUnconnected));

class Connections {
  /**
   * @param {import("./credentials.js").Credentials} credentials
   * @param {import("./hint.js").LeaderHint} hint sees every response
   */
  constructor(credentials, hint) {
    /** @type {Set<Attempt>} */
    this.attempts = new Set();
    this._credentials = credentials;
    this._hint = hint;
    this._context = credentials.current();
    this._inBackground = captureContext();
    this._plain = this._newAgent(http);
    this._secure = this._newAgent(https, { secureContext: this._context });
    /** When a response last showed that the cell works. */
    this.servedAt = -Infinity;
    /** @type {WeakMap<object, Target>} by socket */
    this._targets = new WeakMap();
    this._handshakes = 0;
    /** @type {Set<() => void>} */
    this._deferred = new Set();
  }

  isReady() {
    return this._handshakes < HANDSHAKES_PER_TURN;
  }

  /** @param {Target} target */
  hasIdle(target) {
    return this._idle().some((socket) => !socket.destroyed && this._targets.get(socket) === target);
  }

  isEmpty() {
    return this.attempts.size === 0 && this._idle().length === 0;
  }

  /**
   * Calls `send` now, or in a later turn of the event loop if HANDSHAKES_PER_TURN is reached.
   * @param {() => void} send
   */
  whenReady(send) {
    if (this.isReady()) return send();
    // Keep this caller's AsyncLocalStorage context: the later turn runs in another caller's.
    const asCaller = captureContext();
    this._deferred.add(() => asCaller(send));
  }

  /**
   * @param {Target} target
   * @param {Message} message
   */
  send(target, { method, path, body }) {
    const { endpoint, address } = target;
    // Serializing can throw, as for a BigInt. Do it first: a request that nobody waits for would
    // later fail with an unhandled rejection, which terminates the process.
    const text = typeof body === "object" ? JSON.stringify(body) : body;
    const sent = now();
    const request = (endpoint.hasTls ? https : http).request({
      ...endpoint.requestOptions(address, path),
      method,
      agent: endpoint.hasTls ? this._secureAgent() : this._plain,
      ecdhCurve: endpoint.hasTls && !this._context ? keyExchangeGroups() : undefined,
    });
    if (endpoint.hasTls && !request.reusedSocket && this._handshakes++ === 0) {
      setImmediate(() => this._beginTurn());
    }
    const unref = () => {
      if (request.socket) request.socket.unref();
      else request.once("socket", unref);
    };
    const hangUp = () => {
      if (this.attempts.delete(attempt)) request.destroy(new HungUp("no response"));
    };
    const timer = setTimeout(hangUp, LONGEST_ATTEMPT_MS);
    timer.unref();
    const onData = () => { attempt.receivedAt = now(); };
    const response = this._read(request, target, sent, onData).finally(() => {
      clearTimeout(timer);
      this.attempts.delete(attempt);
    });
    /** @type {Attempt} */
    const attempt = {
      target, sent, response, hangUp, unref, hasMissed: false, waitMs: 0, isHinted: false,
      isBatch: false, users: 1, receivedAt: -Infinity,
    };
    this.attempts.add(attempt);
    request.end(text);
    return attempt;
  }

  /**
   * Closes the idle connections, unless a usable response has arrived since the attempt was sent. A
   * firewall may have dropped them all, or a load balancer routed them to a node that is cut off.
   * @param {Attempt} overdue
   */
  reconnectAfter({ sent }) {
    if (this.servedAt <= sent) this.closeIdle();
  }

  closeIdle() {
    for (const socket of this._idle()) socket.destroy();
  }

  close() {
    for (const attempt of this.attempts) attempt.hangUp();
    this._plain.destroy();
    this._secure.destroy();
  }

  _beginTurn() {
    this._handshakes = 0;
    for (const send of this._deferred) {
      if (!this.isReady()) return;
      this._deferred.delete(send);
      send();
    }
  }

  _idle() {
    return [this._plain, this._secure].flatMap((agent) => Object.values(agent.freeSockets).flat());
  }

  /** Replaces the agent after a reload, because connections keep their original certificates. */
  _secureAgent() {
    if (this._context !== this._credentials.current()) {
      this._secure.maxFreeSockets = 0;
      this.closeIdle();
      this._context = this._credentials.current();
      this._secure = this._newAgent(https, { secureContext: this._context });
    }
    return this._secure;
  }

  /**
   * Creates sockets in the background context, because pooled sockets outlive their first request.
   * @param {{Agent: any}} protocol
   * @param {object} [options]
   */
  _newAgent({ Agent }, options) {
    const agent = new Agent({ ...POOL, ...options });
    const create = agent.createConnection.bind(agent);
    agent.createConnection = (/** @type {unknown[]} */ ...given) =>
      this._inBackground(() => create(...given));
    return agent;
  }

  /**
   * Returns true if the response's node found no leader while other attempts succeeded. A load
   * balancer would keep routing its connection to that node. In a real outage nothing succeeds, so
   * connections are reused.
   * @param {Response} response
   */
  _isCutOff({ status, sent }) {
    return status === 503 && now() - sent > SLOW_REJECTION_MS && this.servedAt > sent;
  }

  /**
   * @param {import("node:http").ClientRequest} request
   * @param {Target} target
   * @param {number} sent
   * @param {() => void} onData
   * @returns {Promise<Response>}
   */
  _read(request, target, sent, onData) {
    return new Promise((resolve, reject) => {
      request.on("error", reject);
      request.on("response", (/** @type {import("node:http").IncomingMessage} */ response) => {
        const { socket } = response;
        if (!request.reusedSocket) this._targets.set(socket, target);
        let text = "";
        response.setEncoding("utf8").on("error", reject);
        response.on("data", (/** @type {string} */ piece) => {
          onData();
          text += piece;
          if (text.length > MAX_ANSWER_LENGTH) request.destroy(new BadAnswer("response too long"));
        });
        response.on("end", () => {
          const cell = cellIdIn(response.headers["holdfast-cell"]);
          const leader = response.headers["holdfast-leader"] || "";
          const received = { status: Number(response.statusCode), text, sent, cell, leader };
          if (this._isCutOff(received)) socket.destroy();
          // A batch has status 200 even if all its changes have failed.
          if (received.status < 500 && !request.path.endsWith("/v1/batch")) this.servedAt = now();
          this._hint.onResponse(target, received);
          resolve(received);
        });
      });
    });
  }
}

module.exports = { Connections, HungUp, isUnconnected, lacksDescriptors };

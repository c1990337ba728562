// One entry of the endpoints, with its addresses and its connections.
"use strict";

const { lookup } = require("node:dns/promises");
const http = require("node:http");
const https = require("node:https");
const { isIP } = require("node:net");
const { onAbort } = require("./abort.js");
const { BadAnswer, readAnswer } = require("./answer.js");
const { now } = require("./clock.js");
const { invalid } = require("./errors.js");

const DEFAULT_PORT = "7420";
const RESOLVE_EVERY_MS = 2000;
const MAX_ANSWER_LENGTH = 4 << 20;
const POOL = { keepAlive: true, maxFreeSockets: 64, timeout: 60000 };

/**
 * @typedef {{endpoint: Endpoint, address: string}} Target One address of an endpoint.
 * @typedef {{method: string, path: string, body?: object}} Message
 */

/**
 * @param {string} text
 * @param {boolean} hasTls
 */
function urlOf(text, hasTls) {
  const port = /:\d+$/.test(text) ? "" : `:${DEFAULT_PORT}`;
  const full = text.includes("://") ? text : `${hasTls ? "https" : "http"}://${text}${port}`;
  try {
    if (/^https?:/.test(full)) return new URL(full);
  } catch {
    // The message below says more.
  }
  throw invalid(`the endpoint ${JSON.stringify(text)} must be HOST:PORT, a URL or unix:PATH`);
}

class Endpoint {
  /**
   * @param {string} text
   * @param {import("./credentials.js").Credentials} credentials
   */
  constructor(text, credentials) {
    this._credentials = credentials;
    this._socketPath = text.startsWith("unix:") ? text.slice("unix:".length) : undefined;
    this._url = urlOf(this._socketPath ? "http://localhost" : text, !!credentials.current());
    this._host = this._url.hostname.replace(/^\[|\]$/g, "");
    this._protocol = this._url.protocol === "https:" ? https : http;
    this._context = credentials.current();
    this._agent = this._newAgent();
    /** @type {Target[]} */
    this._targets = [{ endpoint: this, address: this._host }];
    this._resolveAt = this._socketPath || isIP(this._host) ? Infinity : -Infinity;
    /** Settles when the latest look-up has ended. */
    this.resolved = Promise.resolve();
  }

  /** Never waits for DNS, because a renewal must not. It gives the last known addresses. */
  targets() {
    if (now() >= this._resolveAt) this.resolved = this._resolve();
    return this._targets;
  }

  /**
   * Sends a request once.
   * @param {string} address
   * @param {Message} message
   * @param {AbortSignal} signal
   */
  async try(address, message, signal) {
    const sent = now();
    const { status, text } = await this._exchange(address, message, signal);
    return readAnswer(message.method, status, text, sent);
  }

  close() {
    this._agent.destroy();
  }

  async _resolve() {
    this._resolveAt = Infinity;
    try {
      /** @type {{address: string}[]} */
      const found = await lookup(this._host, { all: true });
      this._targets = found.map(({ address }) => address).sort().map((address) =>
        this._targets.find((known) => known.address === address) || { endpoint: this, address });
    } catch {
      // The old addresses stay. If there are none, the try reports the name.
    }
    this._resolveAt = now() + RESOLVE_EVERY_MS;
  }

  _newAgent() {
    return new this._protocol.Agent({ ...POOL, secureContext: this._context });
  }

  /** A connection keeps its first certificates, so renewed ones need a new pool. */
  _currentAgent() {
    if (this._context !== this._credentials.current()) {
      this._agent.maxFreeSockets = 0;
      for (const socket of Object.values(this._agent.freeSockets).flat()) socket.destroy();
      this._context = this._credentials.current();
      this._agent = this._newAgent();
    }
    return this._agent;
  }

  /**
   * @param {string} address
   * @param {Message} message
   * @param {AbortSignal} signal
   * @returns {Promise<{status: number, text: string}>}
   */
  _exchange(address, { method, path, body }, signal) {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const request = this._protocol.request({
        method,
        host: address,
        port: this._url.port,
        socketPath: this._socketPath,
        servername: isIP(this._host) ? "" : this._host,
        path: this._url.pathname.replace(/\/$/, "") + path,
        headers: { Host: this._url.host, "Content-Type": "application/json" },
        agent: this._currentAgent(),
      });
      const remove = onAbort(signal, () => request.destroy(new Error("the try was ended")));
      request.on("close", remove).on("error", reject);
      request.on("response", (/** @type {import("node:http").IncomingMessage} */ response) => {
        let text = "";
        response.setEncoding("utf8").on("error", reject);
        response.on("data", (/** @type {string} */ piece) => {
          text += piece;
          if (text.length > MAX_ANSWER_LENGTH) request.destroy(new BadAnswer("it is too long"));
        });
        response.on("end", () => {
          remove();
          resolve({ status: Number(response.statusCode), text });
        });
      });
      request.end(body && JSON.stringify(body));
    });
  }
}

module.exports = { Endpoint };

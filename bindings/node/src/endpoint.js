// One configured endpoint, and the addresses that its host name resolves to.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { lookup } = require("node:dns/promises");
const { isIP } = require("node:net");
const { now } = require("./clock.js");
const { invalid } = require("./errors.js");
const { quoted } = require("./message.js");

const DEFAULT_PORT = "7420";
const ENDPOINT = /^(https?:\/\/)?(?:[^/]*@)?(\[.*?\]|[^:/;'"]+)(?::(\d+))?([/?#].*)?$/i;
const RESOLVE_EVERY_MS = 2000;

/** @typedef {{endpoint: Endpoint, address: string}} Target One address of an endpoint. */

/**
 * @param {string} text
 * @param {boolean} hasTls
 */
function urlOf(text, hasTls) {
  const [, scheme, host, port, path = ""] = ENDPOINT.exec(text) || [];
  try {
    // new URL() would parse a bare port number as an IPv4 address.
    if (host && !/^\d+$/.test(host) && Number(port) !== 0) {
      if (scheme) return new URL(text);
      return new URL(`${hasTls ? "https" : "http"}://${host}:${port || DEFAULT_PORT}${path}`);
    }
  } catch {
    // The error below is more helpful than that of new URL().
  }
  throw invalid(`the endpoint ${quoted(text)} must be HOST:PORT, a URL or unix:PATH`);
}

class Endpoint {
  /**
   * @param {string} text
   * @param {boolean} hasTls if true, HOST:PORT means HTTPS
   */
  constructor(text, hasTls) {
    this._socketPath = text.startsWith("unix:") ? text.slice("unix:".length) : undefined;
    const url = urlOf(this._socketPath ? "http://localhost" : text, hasTls);
    this.hasTls = url.protocol === "https:";
    this.isSocket = !!this._socketPath;
    this.hostHeader = url.host;
    this.basePath = url.pathname.replace(/\/$/, "");
    this._host = url.hostname.replace(/^\[|\]$/g, "");
    this._port = Number(url.port || (this.hasTls ? 443 : 80));
    /** Identifies the endpoint in messages. Unlike the URL, it never contains a password. */
    this.name = this.isSocket ? text : `${url.hostname}:${this._port}`;
    /** @type {Target[]} the last known addresses, or until a lookup succeeds the name itself */
    this.targets = [{ endpoint: this, address: this._host }];
    /** True if the first lookup has finished, or none is needed. */
    this.isResolved = this.isSocket || !!isIP(this._host);
    this._resolveAt = this.isResolved ? Infinity : -Infinity;
    this._inBackground = AsyncLocalStorage.snapshot();
  }

  /**
   * Starts a DNS lookup if one is due. Nothing waits for it, which would delay renewals.
   * @param {() => void} onResolved
   */
  refresh(onResolved) {
    if (now() >= this._resolveAt) this._inBackground(() => this._resolve().then(onResolved));
  }

  /** @param {string} address */
  connectOptions(address) {
    if (this.isSocket) return { path: this._socketPath };
    return { host: address, port: this._port, servername: isIP(this._host) ? "" : this._host };
  }

  async _resolve() {
    this._resolveAt = Infinity;
    try {
      /** @type {{address: string}[]} */
      const found = await lookup(this._host, { all: true });
      this.targets = [...new Set(found.map(({ address }) => address))].sort().map((address) =>
        this.targets.find((known) => known.address === address) ?? { endpoint: this, address });
    } catch {
      // Keep the old addresses. If there are none, the dial fails with the DNS error.
    }
    [this.isResolved, this._resolveAt] = [true, now() + RESOLVE_EVERY_MS];
  }
}

/**
 * @param {string[]} texts
 * @param {import("./credentials.js").Credentials} credentials
 */
function parseEndpoints(texts, credentials) {
  const hasTls = !!credentials.current();
  const all = texts.map((text) => new Endpoint(text, hasTls));
  const tcp = all.filter((each) => !each.isSocket);
  const plain = tcp.find((each) => !each.hasTls);
  if (plain && (hasTls || tcp.some((each) => each.hasTls))) {
    throw invalid(`the endpoint ${plain.name} is plaintext (http://), but ` +
      `${hasTls ? "TLS is configured" : "another endpoint uses TLS"}: write https://`);
  }
  // A3: a client's identity is its unix user on a socket, but its certificate's name on TCP. A
  // lease belongs to one identity, so a failover must not switch between them.
  return credentials.hasCertificate && tcp.length > 0 ? tcp : all;
}

module.exports = { Endpoint, parseEndpoints };

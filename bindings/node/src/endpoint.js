// One configured endpoint, and the addresses that its host name resolves to.
"use strict";

const { lookup } = require("node:dns/promises");
const { isIP } = require("node:net");
const { now } = require("./clock.js");
const { captureContext } = require("./context.js");
const { invalid } = require("./errors.js");
const { quoted } = require("./message.js");

const HEADERS = { "Content-Type": "application/json" };
// Asks the node to wait up to 30 s for a slow leader, instead of the default 3 s. The long wait
// delays no retry, because the renewer starts the next attempt without cancelling this one.
const RENEWAL_HEADERS = { ...HEADERS, "Holdfast-Timeout-Ms": "30000" };
const DEFAULT_PORT = "7420";
const ENDPOINT = /^(https?:\/\/)?(?:[^/]*@)?(\[.*?\]|[^:/;'"]+)(?::(\d+))?([/?#].*)?$/i;
const RESOLVE_EVERY_MS = 2000;

/** One address of an endpoint. */
class Target {
  /**
   * @param {Endpoint} endpoint
   * @param {string} address
   */
  constructor(endpoint, address) {
    this.endpoint = endpoint;
    this.address = address;
    /** When this address last extended a lease. */
    this.renewedAt = -Infinity;
    /** False if the node or proxy at this address rejects POST /v1/renew. */
    this.takesBatches = true;
    this.probedAt = -Infinity;
    /** How many times in a row a single renewal succeeded right after a batch had failed. */
    this.strikes = 0;
    /** When this address last rejected POST /v1/batch. */
    this.refusedChangesAt = -Infinity;
  }
}

/** @param {URL} url */
const hostOf = (url) => url.hostname.replace(/^\[|\]$/g, "");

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
    this._url = urlOf(this._socketPath ? "http://localhost" : text, hasTls);
    this._host = hostOf(this._url);
    this.hasTls = this._url.protocol === "https:";
    /** Identifies the endpoint in messages. Unlike the URL, it never contains a password. */
    this.name = this._socketPath
      ? text : `${this._url.hostname}:${this._url.port || (this.hasTls ? 443 : 80)}`;
    this.isSocket = !!this._socketPath;
    /** @type {Target[]} */
    this._targets = [new Target(this, this._host)];
    this._resolveAt = this._socketPath || isIP(this._host) ? Infinity : -Infinity;
    this._inBackground = captureContext();
    /** Settles when the latest DNS lookup has finished. */
    this.resolved = Promise.resolve();
  }

  /** Returns the last known addresses. It never waits for DNS, which would delay renewals. */
  targets() {
    if (now() >= this._resolveAt) this.resolved = this._inBackground(() => this._resolve());
    return this._targets;
  }

  /**
   * Returns this endpoint's targets that match a node's address, by host name or by IP address.
   * @param {string} hostAndPort
   */
  targetsAt(hostAndPort) {
    try {
      const url = new URL(`${this._url.protocol}//${hostAndPort}`);
      if (this._socketPath || url.port !== this._url.port) return [];
      return this.targets().filter(({ address }) => [this._host, address].includes(hostOf(url)));
    } catch {
      return []; // the address is malformed
    }
  }

  /**
   * @param {string} address
   * @param {string} path
   */
  requestOptions(address, path) {
    return {
      host: address,
      port: this._url.port,
      socketPath: this._socketPath,
      servername: isIP(this._host) ? "" : this._host,
      path: this._url.pathname.replace(/\/$/, "") + path,
      headers: { Host: this._url.host, ...(path.endsWith("/renew") ? RENEWAL_HEADERS : HEADERS) },
    };
  }

  async _resolve() {
    this._resolveAt = Infinity;
    try {
      /** @type {{address: string}[]} */
      const found = await lookup(this._host, { all: true });
      this._targets = found.map(({ address }) => address).sort().map((address) =>
        this._targets.find((known) => known.address === address) || new Target(this, address));
    } catch {
      // Keep the old addresses. If there are none, the attempt fails with the DNS error.
    }
    this._resolveAt = now() + RESOLVE_EVERY_MS;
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

module.exports = { Endpoint, Target, parseEndpoints };

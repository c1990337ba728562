// The TLS context, kept in step with its PEM files.
"use strict";

const { X509Certificate } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { createSecureContext } = require("node:tls");
const { now } = require("./clock.js");
const { invalid } = require("./errors.js");

const REREAD_EVERY_MS = 1000;

/** @param {string | Uint8Array | undefined} source */
function pemOf(source) {
  if (!source) return undefined;
  if (typeof source !== "string") return new TextDecoder().decode(source);
  return source.includes("-----BEGIN") ? source : String(readFileSync(source, "utf8"));
}

class Credentials {
  /** @param {(string | Uint8Array | undefined)[]} sources the CA, the certificate and the key */
  constructor(sources) {
    if (!sources[1] !== !sources[2]) {
      throw invalid("a certificate and its key come together: set both or neither");
    }
    this._sources = sources;
    this._contents = "";
    this._readAt = 0;
    /** @type {import("node:tls").SecureContext | undefined} */
    this._context = undefined;
    try {
      this._read();
    } catch (error) {
      throw invalid("the TLS files can't be used", error);
    }
  }

  /** Gives another object once the files have changed, and undefined if there are none. */
  current() {
    try {
      if (now() - this._readAt >= REREAD_EVERY_MS) this._read();
    } catch {
      // In the middle of a renewal the files don't fit, and the old ones serve on.
    }
    return this._context;
  }

  _read() {
    this._readAt = now();
    if (!this._sources.some(Boolean)) return;
    const [ca, cert, key] = this._sources.map(pemOf);
    const contents = [ca, cert, key].join();
    if (contents === this._contents) return;
    // createSecureContext() takes an empty file for none, and any text for a CA.
    if (ca !== undefined) new X509Certificate(ca);
    if (cert === "" || key === "") throw new Error("the certificate or its key is empty");
    this._context = createSecureContext({ ca, cert, key });
    this._contents = contents;
  }
}

module.exports = { Credentials };

// The TLS context, which is reloaded when its PEM files change.
"use strict";

const { X509Certificate, createPrivateKey } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { createSecureContext } = require("node:tls");
const { now } = require("./clock.js");
const { invalid } = require("./errors.js");

const REREAD_EVERY_MS = 1000;
const ROLES = ["CA", "certificate", "key"];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/**
 * @param {string} path
 * @param {string} role
 * @returns {string}
 */
function readFile(path, role) {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    // Don't pass on Node's own error: it quotes the path, which may be a key's text by mistake.
    // Show the path only if it has a file extension, since Base64 has no dots.
    const shown = /^.{0,200}\.\w{1,8}$/.test(path) ? ` ${path}` : "";
    throw new Error(
      `the ${role}${shown} is neither PEM text nor a readable file: ${Object(error).code}`);
  }
}

/**
 * @param {string | Uint8Array | undefined} source
 * @param {string} role
 */
function pemOf(source, role) {
  if (!source) return undefined;
  const text = typeof source !== "string" ? new TextDecoder().decode(source)
    : source.includes("-----BEGIN") ? source : readFile(source, role);
  return text.replace(/\uFEFF/g, "");
}

/**
 * Returns 0 for a chain that isn't valid yet, 1 if it has expired, and 2 if it is valid. An expired
 * chain ranks above one that isn't valid yet, because it can still renew leases (A11).
 * @param {string} pem
 */
function validityRank(pem = "") {
  const chain = (pem.match(CERTIFICATE) || []).map((each) => new X509Certificate(each));
  if (chain.some(({ validFrom }) => Date.now() < Date.parse(validFrom))) return 0;
  return chain[0] && Date.now() > Date.parse(chain[0].validTo) ? 1 : 2;
}

class Credentials {
  /** @param {(string | Uint8Array | undefined)[]} sources the CA, the certificate and the key */
  constructor(sources) {
    if (!sources[1] !== !sources[2]) {
      throw invalid("the client certificate and its key must be set together");
    }
    this.hasCertificate = !!sources[1];
    this._sources = sources;
    this._contents = "";
    this._cert = "";
    this._readAt = 0;
    /** @type {import("node:tls").SecureContext | undefined} */
    this._context = undefined;
    try {
      this._read();
    } catch (error) {
      throw invalid("the TLS files can't be used", error);
    }
  }

  /** Returns the TLS context, or undefined without TLS files. A reload creates a new object. */
  current() {
    try {
      if (now() - this._readAt >= REREAD_EVERY_MS) this._read();
    } catch {
      // During a rotation, the certificate and the key may not match. Keep the loaded ones.
    }
    return this._context;
  }

  _read() {
    this._readAt = now();
    if (!this._sources.some(Boolean)) return;
    const [ca, cert, key] = this._sources.map((source, i) => pemOf(source, ROLES[i]));
    const contents = [ca, cert, key].join();
    if (contents === this._contents) return;
    // Don't replace a certificate with one of a lower validityRank. For example, a new certificate
    // isn't valid yet if its issuer's clock is ahead.
    if (this._cert && validityRank(cert) < validityRank(this._cert)) return;
    // createSecureContext() would ignore an empty file, and accept any text as a CA.
    if (ca !== undefined) new X509Certificate(ca);
    if (cert === "" || key === "") throw new Error("the certificate or its key is empty");
    // With a partial chain, the CA may be an intermediate one.
    const context = createSecureContext({ ca, allowPartialTrustChain: Boolean(ca), cert, key });
    // It accepts a key of another type than the certificate's, and would then present none.
    if (cert && key && !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
      throw new Error("the key doesn't match the certificate");
    }
    [this._context, this._contents, this._cert] = [context, contents, cert || ""];
  }
}

module.exports = { Credentials };

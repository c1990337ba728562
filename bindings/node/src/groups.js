// The key exchange groups that the client offers in TLS handshakes.
"use strict";

const { getFips } = require("node:crypto");
const tls = require("node:tls");

// Some OpenSSL configurations put P-384 first, which triples the cost of a handshake for a node.
// The other groups are OpenSSL's defaults, for proxies that lack X25519.
const GROUPS = "X25519:P-256:X448:P-384:P-521:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192";

/** @type {string | undefined} */
let supported;

/** Returns "auto" if this build of OpenSSL lacks one of the groups. */
function findSupported() {
  const [major, minor] = process.versions.openssl.split(".").map(Number);
  const hasMlKem = major > 3 || (major === 3 && minor >= 5);
  const ecdhCurve = hasMlKem ? `${GROUPS}:X25519MLKEM768` : GROUPS;
  try {
    tls.createSecureContext({ ecdhCurve, ca: [] });
    return ecdhCurve;
  } catch {
    return "auto";
  }
}

/** Returns the option `ecdhCurve`. It keeps the default in FIPS mode, or if the program set one. */
function keyExchangeGroups() {
  const { DEFAULT_ECDH_CURVE: usual } = Object(tls);
  if (getFips() || usual !== "auto") return usual;
  supported = supported || findSupported();
  return supported;
}

module.exports = { keyExchangeGroups };

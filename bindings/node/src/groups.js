// The key exchange groups that the client offers in TLS handshakes.
"use strict";

const { getFips } = require("node:crypto");
const tls = require("node:tls");

// Some OpenSSL configurations put P-384 first, which triples the cost of a handshake for a node.
// The other groups are OpenSSL's defaults, for proxies that lack X25519.
const GROUPS = "X25519:P-256:X448:P-384:P-521:ffdhe2048:ffdhe3072:ffdhe4096:ffdhe6144:ffdhe8192:" +
  "X25519MLKEM768";

/** @type {string | undefined} */
let supported;

/** Returns "auto" if this build of OpenSSL lacks one of the groups. */
function findSupported() {
  try {
    tls.createSecureContext({ ecdhCurve: GROUPS, ca: [] });
    return GROUPS;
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

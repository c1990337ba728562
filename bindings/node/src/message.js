// Prepares text from nodes and proxies for error messages.
"use strict";

// Nodes before 0.8.0 give this advice, although this client has no flags and reads no such file.
const LOCKCTL_ADVICE = "(--cacert, --cert and --key, or client.toml)";
const TLS_ADVICE = "(set HOLDFAST_CACERT, HOLDFAST_CERT and HOLDFAST_KEY)";
// This advice is meant for direct users of the HTTP API. This client chooses seq itself.
const SEQ_ADVICE = /; resending seq \d+ returns this same response[^;]*$/;
// The bidirectional controls are listed, because \p{...} needs a build of Node with ICU.
// eslint-disable-next-line no-control-regex
const UNPRINTABLE = /[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;
const SHORT_ESCAPES = new Map([["\n", "\\n"], ["\r", "\\r"], ["\t", "\\t"]]);

/** @param {string} character */
function escaped(character) {
  const code = character.charCodeAt(0);
  const [prefix, digits] = code < 0x80 ? ["\\x", 2] : ["\\u", 4];
  return SHORT_ESCAPES.get(character) || prefix + code.toString(16).padStart(digits, "0");
}

/**
 * Escapes the characters that could break a line or control a terminal. It leaves backslashes
 * alone, so that text which a node has already escaped doesn't change.
 * @param {string} text
 */
const printable = (text) => text.replace(UNPRINTABLE, escaped);

/**
 * Adapts a node's error message to the users of this client.
 * @param {unknown} text
 */
const nodeMessage = (text = "") =>
  printable(String(text).replace(SEQ_ADVICE, "").replace(LOCKCTL_ADVICE, TLS_ADVICE));

module.exports = { nodeMessage, printable };

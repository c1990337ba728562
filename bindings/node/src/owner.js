// Describes this process, as the owner that other clients see for its locks.
"use strict";

const { hostname, userInfo } = require("node:os");
const { basename } = require("node:path");

const MAX_CHARACTERS = 64; // the cell's limit is 256 bytes

/** @type {string | undefined} cached, since the lookup may block on a directory server */
let user;

/** @param {string} text */
const fit = (text) => [...text.replace(/[\p{Cc}\p{Cs}]/gu, "?")].slice(0, MAX_CHARACTERS).join("");

/** @returns {string} */
function userName() {
  try {
    return userInfo().username;
  } catch {
    return process.getuid ? String(process.getuid()) : ""; // a container may have no passwd entry
  }
}

function owner() {
  user = user || userName();
  const program = basename(process.argv[1] || "node");
  return { host: fit(hostname()), pid: process.pid, program: fit(program), user: fit(user) };
}

module.exports = { owner };

// Locks from a Holdfast cell, over its HTTP API. index.d.ts describes the interface.
//
// The layers, from the top: a Client gives each hold a Session of its own. A Session makes the
// changes of one Lease, which keeps the deadline. A Cell sends overlapping tries of a request until
// one is answered. An Endpoint makes one try.
"use strict";

const { Client } = require("./client.js");
const { HoldfastError } = require("./errors.js");
const { Session } = require("./session.js");

/** @type {typeof import("../index").connect} */
function connect(config = {}) {
  return new Client(config);
}

module.exports = { HoldfastError, Session, connect };

// Locks, elections and keys from a Holdfast cell, over HTTP. index.d.ts describes the interface.
//
// A Client uses a separate session for each grant. A session's Changes sends the requests of one
// Lease, which tracks the deadline. The Cell runs a Race for each request, and has one Renewer for
// all leases. A Race sends its attempts on the best Stream of a set of Streams, in which each
// Address decides when it is dialled.
"use strict";

const { Client } = require("./client.js");
const { HoldfastError } = require("./errors.js");
const { keys } = require("./keys.js");
const { lead } = require("./lead.js");
const { publish, register } = require("./publish.js");
const { Session } = require("./session.js");

/** @type {typeof import("../index").connect} */
function connect(config = {}) {
  return new Client(config);
}

// `import` works too, because Node detects the exported names in this object literal.
module.exports = { HoldfastError, Session, connect, keys, lead, publish, register };

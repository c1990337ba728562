// Locks and elections from a Holdfast cell, over its HTTP API. index.d.ts describes the interface.
//
// The layers, from the top: a Client gives each hold a Session of its own. A Session makes the
// changes of one Lease, which keeps the deadline. A Cell runs a Race of tries for each change, and
// has one Renewer for all leases. Both ask the Router for an address, and send over Connections.
// A change's first attempt follows the Router's LeaderHint, and its Batcher may combine several.
"use strict";

const { Client } = require("./client.js");
const { HoldfastError } = require("./errors.js");
const { lead } = require("./lead.js");
const { Session } = require("./session.js");

/** @type {typeof import("../index").connect} */
function connect(config = {}) {
  return new Client(config);
}

// CommonJS serves `import` too: Node finds the names in this literal.
module.exports = { HoldfastError, Session, connect, lead };

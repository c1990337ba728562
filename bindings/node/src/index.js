// Locks from a Holdfast cell, over its HTTP API. index.d.ts describes the interface.
//
// The layers, from the top: a Client gives each hold a Session of its own. A Session makes the
// changes of one Lease, which keeps the deadline. A Cell sends overlapping tries of a request until
// one is answered. An Endpoint makes one try.
import { Client } from "./client.js";

export { HoldfastError } from "./errors.js";
export { Session } from "./session.js";

/** @type {typeof import("../index").connect} */
export function connect(config = {}) {
  return new Client(config);
}

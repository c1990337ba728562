// The Node client's player, which players.py describes. It needs no hook in the package.
"use strict";

const dns = require("node:dns/promises");
const { EventEmitter } = require("node:events");
const http = require("node:http");
const https = require("node:https");
const { performance } = require("node:perf_hooks");
const { createInterface } = require("node:readline");
const timers = require("node:timers");

const CLOCK_ORIGIN_MS = 3600000;
const NETWORK_ERRORS = {
  reset: "ECONNRESET", refused: "ECONNREFUSED", tls: "ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE",
  descriptors: "EMFILE",
};

let atMs = 0;
let reports = [];
const report = (action, details) => reports.push({ action, atMs, ...details });

// -- the clock ------------------------------------------------------------------------------------

const { setImmediate: setRealImmediate } = timers;
let alarms = []; // sorted by time

Date.now = () => CLOCK_ORIGIN_MS + atMs;
Object.defineProperty(performance, "now", { value: Date.now });
Math.random = () => 1;
timers.setImmediate = (ring) => setTimeout(ring, 0);
timers.setTimeout = global.setTimeout = (ring, ms) => {
  const alarm = { atMs: atMs + Math.max(ms, 0), ring, unref: () => alarm };
  alarms.push(alarm);
  alarms.sort((one, other) => one.atMs - other.atMs);
  return alarm;
};
global.clearTimeout = (alarm) => {
  alarms = alarms.filter((each) => each !== alarm);
};

async function advance(toMs) {
  for (;;) {
    await new Promise(setRealImmediate); // runs all pending promise callbacks
    if (alarms.length === 0 || alarms[0].atMs > toMs) break;
    const next = alarms.shift();
    atMs = next.atMs;
    next.ring();
  }
  atMs = toMs;
}

// -- the network ----------------------------------------------------------------------------------

const attempts = []; // by ID

class FakeRequest extends EventEmitter {
  constructor({ host: address, socketPath, method, path, agent }) {
    super();
    const host = socketPath || address;
    this.path = path;
    this._id = attempts.push(this) - 1;
    this._details = { id: this._id, host, method, path: path.split("?")[0] };
    this._idle = agent.freeSockets[host] = agent.freeSockets[host] || [];
    this._idle.pop();
    this._isPending = true;
    this.socket = { unref() {} };
  }

  end(body = "") {
    report("send", { ...this._details, body });
  }

  destroy(error) {
    if (this._isPending) report("hang up", { id: this._id });
    this._isPending = false;
    queueMicrotask(() => this.emit("error", error));
  }

  fail({ error }) {
    this._isPending = false;
    const syscall = error === "refused" ? "connect" : "read";
    this.emit("error", Object.assign(new Error(error), { code: NETWORK_ERRORS[error], syscall }));
  }

  respond({ status, cell, leader, body }) {
    const response = Object.assign(new EventEmitter(), {
      statusCode: status,
      headers: { "holdfast-cell": cell, "holdfast-leader": leader },
      setEncoding: () => response,
      socket: { destroy: () => this.destroy() },
    });
    this.emit("response", response);
    response.emit("data", body);
    response.emit("end");
    if (!this._isPending) return;
    this._isPending = false;
    response.socket.destroy = () => {
      this._idle.pop();
      report("close idle");
    };
    this._idle.push(response.socket);
  }
}

http.request = https.request = (options) => new FakeRequest(options);

let addresses = {}; // by host name
dns.lookup = async (host) => addresses[host].map((address) => ({ address }));

// -- the client -----------------------------------------------------------------------------------

// The package keeps some of the functions above, so it is loaded after they have been replaced.
const [, , source] = process.argv;
const { Scope } = require(`${source}/abort.js`);
const { Client } = require(`${source}/client.js`);
const { Lease } = require(`${source}/lease.js`);

let client;
const calls = new Map();
const grants = new Map(); // by the name of their call, until they are released

async function ask({ name, kind, path, ttlMs, waitMs }) {
  const change = { session: path.split("/")[3], kind };
  const frees = { deadline: Date.now() + ttlMs };
  const request = {
    method: "POST", path, ttlMs, body: waitMs ? { waitMs } : {},
    ...{
      open: { unused() {}, failsOnTls: true },
      acquire: { change },
      release: { change, frees },
      renew: { frees },
      read: { method: "GET", body: undefined },
    }[kind],
  };
  const scope = new Scope();
  calls.set(name, scope);
  const result = await client._cell[kind === "open" ? "askInTurn" : "ask"](request, scope)
    .then(({ error }) => (error ? error.code : "ok"), () => "failed");
  report("finish", { name, result });
}

async function lock(name, ttlMs) {
  const call = new global.AbortController();
  calls.set(name, call);
  const grant = await client.lock(name, { ttlMs, signal: call.signal }).catch(() => null);
  report("finish", { name, result: grant ? "ok" : "failed" });
  if (!grant) return;
  grants.set(name, grant);
  grant.signal.addEventListener("abort", () => grants.has(name) && report("lose", { name }));
}

function reportEnd(name, call) {
  call.then(() => "ok", () => "failed").then((result) => report("finish", { name, result }));
}

const COMMANDS = {
  connect({ endpoints, hosts }) {
    addresses = hosts;
    [atMs, alarms] = [0, []]; // without its alarms, the previous trace's client never runs again
    client = new Client({ endpoints, logger() {} });
  },
  confirm: ({ cell }) => void client._cell.confirm(cell, new Scope()),
  start: ({ requests }) => requests.forEach(ask),
  lock: ({ names, ttlMs }) => names.forEach((name) => lock(name, ttlMs)),
  session: ({ name, ttlMs }) =>
    reportEnd(name, Lease.open(client._cell, { ttlMs, minHoldMs: 0 }, client._cell.signal)),
  release({ name }) {
    const grant = grants.get(name);
    grants.delete(name);
    reportEnd(name, grant.release());
  },
  leader({ name, election }) {
    calls.set(name, new global.AbortController());
    reportEnd(name, client.leader(election, { signal: calls.get(name).signal }));
  },
  cancel: ({ name }) => calls.get(name).abort(),
  respond: (command) => attempts[command.id].respond(command),
  fail: (command) => attempts[command.id].fail(command),
  close: () => void client.close(),
  advance: ({ toMs }) => advance(toMs),
};

async function play() {
  for await (const line of createInterface({ input: process.stdin })) {
    const command = JSON.parse(line);
    reports = [];
    await COMMANDS[command.do](command);
    await advance(atMs);
    console.log(JSON.stringify(reports));
  }
}

play();

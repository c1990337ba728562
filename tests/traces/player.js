// The Node client's player, which players.py describes. It needs no hook in the package.
"use strict";

const dns = require("node:dns/promises");
const { performance } = require("node:perf_hooks");
const { createInterface } = require("node:readline");
const timers = require("node:timers");

const CLOCK_ORIGIN_MS = 3600000;
const NETWORK_ERRORS = { reset: "ECONNRESET", tls: "ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE" };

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
global.setInterval = global.clearInterval = () => {}; // they only keep the process alive
timers.clearTimeout = global.clearTimeout = (alarm) => {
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

let addresses = {}; // by host name
dns.lookup = async (host) => addresses[host].map((address) => ({ address }));

// The package keeps some of the functions above, so it is loaded after they have been replaced.
const [, , source] = process.argv;
const { UpgradeError } = require(`${source}/refusal.js`);

const listeners = []; // by the number of their stream

require(`${source}/websocket.js`).WebSocket = class {
  constructor({ endpoint, address }, _files, listener) {
    const { host, path } = endpoint.connectOptions(address);
    this._stream = listeners.push(listener) - 1;
    report("dial", { stream: this._stream, host: path ?? host });
  }

  send(message) {
    report("send", { stream: this._stream, message });
  }

  close() {
    report("close", { stream: this._stream });
  }

  flush() {}

  keepAlive() {}
};

// -- the client -----------------------------------------------------------------------------------

const { Scope } = require(`${source}/abort.js`);
const { Client } = require(`${source}/client.js`);

let client;
let files; // the client's TLS files
const calls = new Map();
const grants = new Map(); // by the name of their call, until they are released

async function ask({ name, kind, path, ttlMs, waitMs, padding }) {
  const request = {
    method: "POST", path, ttlMs, waitMs, body: { reason: "x".repeat(padding) },
    ...{
      open: { unused() {}, givesUp: true },
      renew: { isRenewal: true },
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
    files = {};
    client._cell.credentials.current = () => files;
  },
  confirm: ({ cell }) => void client._cell.confirm(cell, client._cell.main, new Scope()),
  start: ({ requests }) => requests.forEach(ask),
  lock: ({ names, ttlMs }) => names.forEach((name) => lock(name, ttlMs)),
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
  close: () => void client.close(),
  rotate() {
    files = {};
    client._cell.reviewStreams();
  },
  async resolve({ hosts }) {
    addresses = hosts;
    for (const endpoint of client._cell.endpoints) {
      if (endpoint._host in hosts) await endpoint._resolve();
    }
    client._cell.reviewStreams();
  },
  advance: ({ toMs }) => advance(toMs),
  connected: ({ stream }) => listeners[stream].onConnected(),
  bytes: ({ stream }) => listeners[stream].onBytes(),
  receive({ stream, message }) {
    listeners[stream].onBytes();
    listeners[stream].onMessage(message);
  },
  refuse: ({ stream, status, cell, body }) =>
    listeners[stream].onClosed(new UpgradeError(status, cell, body)),
  fail: ({ stream, error }) =>
    listeners[stream].onClosed(Object.assign(new Error(error), { code: NETWORK_ERRORS[error] })),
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

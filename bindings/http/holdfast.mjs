// A client of Holdfast's HTTP API for Node 18 and later, to copy. docs/http.md has its rules.
//
//   node holdfast.mjs http://lock1:7420,http://lock2:7420 billing/ledger
//
// takes the lock, and keeps it until its standard input ends.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const OPEN_WITHIN_MS = 30000;
const PAUSE_MS = 50;

export class HoldfastError extends Error {
  constructor({ code, message }) {
    super(message);
    this.code = code;
  }
}

/** A lease that renews itself. It makes one change at a time, so each task opens its own. */
export class Session {
  /** Call Session.open() instead. */
  constructor(nodes, ttlMs) {
    this._nodes = nodes;
    this._node = 0;
    this._ttlMs = ttlMs;
    this._path = "/v1/sessions";
    this._seq = 0;
    this._deadline = performance.now() + OPEN_WITHIN_MS;
    this._tokens = new Set(); // of the locks that it holds
    this._closed = new AbortController();
  }

  static async open(nodes, ttlMs = 10000) {
    const session = new Session(nodes, ttlMs);
    const owner = { host: hostname(), pid: process.pid };
    const opened = await session._send("POST", "", { ttlMs, owner });
    session._path += `/${opened.session}`;
    session._deadline = opened.sent + opened.validForMs;
    session._renewUntilLost(opened.sent);
    return session;
  }

  /** Resolves to the token, or to null after timeoutMs. */
  async acquire(name, timeoutMs = Infinity) {
    const until = performance.now() + timeoutMs;
    const request = { seq: ++this._seq, locks: [{ name }] };
    let answer;
    do {
      const left = Math.min(until - performance.now(), this._ttlMs / 3);
      request.waitMs = Math.max(100, Math.floor(left));
      answer = await this._send("POST", "/acquire", request);
    } while (!answer.granted && performance.now() < until);
    if (!answer.granted) answer = await this._send("POST", "/cancel", { seq: ++this._seq });
    const grant = (answer.granted || answer.holds).find(
      (hold) => hold.lock === name && !this._tokens.has(hold.token));
    if (!grant) return null;
    this._tokens.add(grant.token);
    return grant.token;
  }

  /** Ask before each step of the work, and give the token to what you write to. */
  holds(token) {
    return this._isAlive() && this._tokens.has(token);
  }

  async release(name, token) {
    this._tokens.delete(token);
    await this._send("POST", "/release", { seq: ++this._seq, lock: name, token });
  }

  /** If no node answers, the lease expires by itself. */
  async close() {
    this._tokens.clear();
    this._closed.abort();
    await this._send("DELETE", "", {}).catch(() => {});
    this._deadline = -Infinity;
  }

  _isAlive() {
    return performance.now() < this._deadline;
  }

  async _renewUntilLost(sent) {
    try {
      for (;;) {
        const dueInMs = Math.max(0, sent + this._ttlMs / 3 - performance.now());
        await sleep(dueInMs, null, { signal: this._closed.signal, ref: false });
        ({ sent } = await this._send("POST", "/renew", {}));
      }
    } catch {
      // The session is closed, lost or refused. Its deadline moves no more.
    }
  }

  /** Sends the same request to one node after another, until one answers or the deadline comes. */
  async _send(method, route, request) {
    while (this._isAlive()) {
      const node = this._node;
      const known = [...this._tokens]; // the answer can't know of a later grant
      const sent = performance.now();
      const { status, answer } = await this._ask(node, method, route, request);
      if (!this._isAlive()) break;
      if (status === 503) {
        this._node = (node + 1) % this._nodes.length;
        await sleep(PAUSE_MS);
        continue;
      }
      if (status === 410) this._deadline = -Infinity;
      if (status >= 400 && status !== 423) throw new HoldfastError(answer.error);
      if (answer.holds) {
        this._deadline = Math.max(this._deadline, sent + answer.validForMs);
        const held = new Set(answer.holds.map((hold) => hold.token));
        for (const token of known) if (!held.has(token)) this._tokens.delete(token);
      }
      return { ...answer, sent };
    }
    throw new HoldfastError({ code: "leaseLost", message: "the session's deadline has passed" });
  }

  /** A node that is silent, or a proxy without one, counts as a 503. */
  async _ask(node, method, route, request) {
    try {
      const response = await fetch(this._nodes[node] + this._path + route, {
        method,
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(request),
        signal: AbortSignal.timeout(Math.ceil(this._ttlMs / 6) + (request.waitMs || 0)),
      });
      const status = response.status > 501 ? 503 : response.status;
      return { status, answer: status === 204 ? {} : await response.json() };
    } catch {
      return { status: 503 };
    }
  }
}

async function example(nodes, name) {
  const session = await Session.open(nodes.split(","));
  try {
    const token = await session.acquire(name);
    console.log(`held ${token}`);
    let working = true;
    process.stdin.on("end", () => (working = false)).resume();
    while (working && session.holds(token)) await sleep(PAUSE_MS);
    if (!session.holds(token)) throw new Error("the lock was lost");
    await session.release(name, token);
  } finally {
    await session.close();
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] || "").href) {
  example(...process.argv.slice(2)).catch((error) => {
    console.error(error.message);
    process.exit(1);
  });
}

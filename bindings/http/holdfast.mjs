// A client of Holdfast's HTTP API for Node 18 and later, to copy. docs/http.md has its rules.
//
//   node holdfast.mjs http://lock1:7420,http://lock2:7420 billing/ledger
//
// takes the lock, and keeps it until its standard input ends.
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

const OPEN_WITHIN_MS = 30_000;
const PAUSE_MS = 50;

export class HoldfastError extends Error {
  constructor({ code, message }) {
    super(message);
    this.code = code;
  }
}

/** A lease that renews itself. It makes one change at a time, so each task opens its own. */
export class Session {
  #nodes;
  #node = 0;
  #ttlMs;
  #path = "/v1/sessions";
  #seq = 0;
  #deadline = performance.now() + OPEN_WITHIN_MS;
  #tokens = new Set(); // of the locks that it holds
  #closed = new AbortController();

  static async open(nodes, ttlMs = 10_000) {
    const session = new Session();
    session.#nodes = nodes;
    session.#ttlMs = ttlMs;
    const owner = { host: hostname(), pid: process.pid };
    const opened = await session.#send("POST", "", { ttlMs, owner });
    session.#path += `/${opened.session}`;
    session.#deadline = opened.sent + opened.validForMs;
    session.#renewUntilLost(opened.sent);
    return session;
  }

  /** Resolves to the token, or to null after timeoutMs. */
  async acquire(name, timeoutMs = Infinity) {
    const until = performance.now() + timeoutMs;
    const request = { seq: ++this.#seq, locks: [{ name }] };
    let token;
    do {
      const left = Math.min(until - performance.now(), this.#ttlMs / 3);
      request.waitMs = Math.max(100, Math.floor(left));
      token = (await this.#send("POST", "/acquire", request)).granted?.[0].token;
    } while (!token && performance.now() < until);
    if (!token) {
      const { holds } = await this.#send("POST", "/cancel", { seq: ++this.#seq });
      token = holds.find((hold) => hold.lock === name && !this.#tokens.has(hold.token))?.token;
    }
    if (token) this.#tokens.add(token);
    return token ?? null;
  }

  /** Ask before each step of the work, and give the token to what you write to. */
  holds(token) {
    return this.#isAlive() && this.#tokens.has(token);
  }

  async release(name, token) {
    this.#tokens.delete(token);
    await this.#send("POST", "/release", { seq: ++this.#seq, lock: name, token });
  }

  /** If no node answers, the lease expires by itself. */
  async close() {
    this.#tokens.clear();
    this.#closed.abort();
    await this.#send("DELETE", "").catch(() => {});
    this.#deadline = -Infinity;
  }

  #isAlive() {
    return performance.now() < this.#deadline;
  }

  async #renewUntilLost(sent) {
    try {
      for (;;) {
        const dueInMs = Math.max(0, sent + this.#ttlMs / 3 - performance.now());
        await sleep(dueInMs, null, { signal: this.#closed.signal, ref: false });
        ({ sent } = await this.#send("POST", "/renew", {}));
      }
    } catch {
      // The session is closed, lost or refused. Its deadline moves no more.
    }
  }

  /** Sends the same request to one node after another, until one answers or the deadline comes. */
  async #send(method, route, request) {
    while (this.#isAlive()) {
      const node = this.#node;
      const known = [...this.#tokens]; // the answer can't know of a later grant
      const sent = performance.now();
      const { status, answer } = await this.#ask(node, method, route, request);
      if (!this.#isAlive()) break;
      if (status === 503) {
        this.#node = (node + 1) % this.#nodes.length;
        await sleep(PAUSE_MS);
        continue;
      }
      if (status === 410) this.#deadline = -Infinity;
      if (status >= 400 && status !== 423) throw new HoldfastError(answer.error);
      if (answer.holds) {
        this.#deadline = Math.max(this.#deadline, sent + answer.validForMs);
        const held = new Set(answer.holds.map((hold) => hold.token));
        for (const token of known) if (!held.has(token)) this.#tokens.delete(token);
      }
      return { ...answer, sent };
    }
    throw new HoldfastError({ code: "leaseLost", message: "the session's deadline has passed" });
  }

  /** A node that is silent, or a proxy without one, counts as a 503. */
  async #ask(node, method, route, request) {
    try {
      const response = await fetch(this.#nodes[node] + this.#path + route, {
        method,
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(request),
        signal: AbortSignal.timeout(Math.ceil(this.#ttlMs / 6) + (request?.waitMs ?? 0)),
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

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) {
  await example(...process.argv.slice(2)).catch((error) => {
    console.error(error.message);
    process.exit(1);
  });
}

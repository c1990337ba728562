// The Node package behind the commands that driver.py describes.
import { EventEmitter, on } from "node:events";
import { readdirSync } from "node:fs";
import { createInterface } from "node:readline";
import { Session, connect } from "holdfast";

const behaviours = {
  prints() {},
  throws() { throw new Error("the logger is broken"); },
  hangs: () => new Promise(() => {}),
};
const logger = process.env.DRIVER_LOGGER && {
  behave: behaviours[process.env.DRIVER_LOGGER],
  warn(text) {
    console.log(`log ok ${text}`);
    return this.behave();
  },
};
const client = connect({ logger });
const grants = new Map();
const cancels = new Map();
const steps = new EventEmitter().setMaxListeners(0);
let session;

const number = (text) => text && Number(text);

const hex = (value) => `x${Buffer.from(value).toString("hex")}`;

function stateOf(leader) {
  if (!leader) return "vacant";
  const { token, valueBytes, value, owner } = leader;
  return [token, hex(valueBytes), hex(value), owner.host, owner.pid].join(" ");
}

async function acquire(given, id, call) {
  const grant = await call({
    signal: cancels.get(id).signal, ttlMs: number(given.ttl), timeoutMs: number(given.timeout),
    shared: !!given.shared, names: given.also && [given.also], capacity: number(given.capacity),
    permits: number(given.permits), reason: given.reason, minHoldMs: number(given.min_hold),
    maxHoldMs: number(given.max_hold),
  });
  if (!grant) return null;
  grants.set(id, grant);
  grant.signal.onabort = () => {
    if (grant.signal.reason.code === "leaseLost") console.log(`${id}/lost ok`);
  };
  return [grant.token, ...grant.permitNumbers].join(" ");
}

const verbs = {
  lock: (given, id) => acquire(given, id, (options) =>
    client[given.timeout ? "tryLock" : "lock"](given.name, options)),
  campaign: (given, id) =>
    acquire(given, id, (options) => client.campaign(given.name, given.value, options)),
  leader: ({ name }, id) => client.leader(name, { signal: cancels.get(id).signal }).then(stateOf),
  async observe({ name, step }, id) {
    const { signal } = cancels.get(id);
    const permits = step && on(steps, id, { signal });
    let count = 0;
    for await (const leader of client.observe(name, { signal })) {
      console.log(`${id}/${++count} ok ${stateOf(leader)}`);
      if (permits) await permits.next();
    }
  },
  next: ({ of }) => steps.emit(of),
  with_lock: ({ name, ttl }) => client.withLock(name, { ttlMs: number(ttl) }, ({ signal }) =>
    new Promise((resolve) => signal.addEventListener("abort", resolve))),
  async describe({ name }, id) {
    const { holders, waiters } = await client.describe(name, { signal: cancels.get(id).signal });
    return [waiters, ...holders.map(({ token, owner: { host, pid, program, user }, reason }) =>
      [token, host, pid, program, user, reason])].join(" ");
  },
  held: ({ of }) => grants.get(of).held,
  release: ({ of }) => grants.get(of).release(),
  cancel: ({ of }) => cancels.get(of).abort(),
  close: () => client.close(),
  threads: () => readdirSync("/proc/self/task").length,
  session_open: ({ endpoint }) => Session.open([endpoint]).then((opened) => { session = opened; }),
  session_acquire: ({ name, timeout }) => session.acquire(name, number(timeout)),
  session_holds: ({ token }) => session.holds(token),
  session_release: ({ name, token }) => session.release(name, token),
  session_close: () => session.close(),
};

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [id, verb, ...words] = line.split(" ");
  cancels.set(id, new AbortController());
  try {
    const given = Object.fromEntries(words.map((word) => word.split(/=(.*)/)));
    const result = await verbs[verb](given, id);
    console.log(result === null ? `${id} busy` : `${id} ok ${result}`);
  } catch (error) {
    const kind = error.name === "AbortError" ? "cancelled"
      : error.code === "leaseLost" ? "lost" : "failed";
    console.log(`${id} ${kind} ${error.message.replace(/\n/g, " ")}`);
  }
});

// Passes each of many odd values as each argument and option, and catches the errors. An unhandled
// rejection or an uncaught exception ends the process with an error.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Session, connect, keys, lead, publish, register } from "holdfast";

const ENDPOINTS = process.env.HOLDFAST_ENDPOINTS;
const LOCK_OPTIONS = ["ttlMs", "timeoutMs", "minHoldMs", "maxHoldMs", "capacity", "permits",
  "names", "shared", "reason", "signal"];

const circular = {};
circular.self = circular;
const fail = () => { throw new Error("from the argument"); };
const VALUES = [
  42n, [42n], circular, { toJSON: fail }, { toString: fail }, Object.create(null), Symbol("odd"),
  undefined, null, NaN, -1, 60000.5, true, "", "\0\ud800", () => {}, new AbortController(),
];

const client = connect({ logger() {} });
let count = 0;
const name = () => `odd/${count++}`;
const attempt = async (call) => call();
const release = async (granted) => (await granted).release();

async function withClient(config) {
  const other = connect(config);
  await other.describe(name(), { signal: AbortSignal.timeout(100) }).finally(() => other.close());
}

/** Returns a function for each place where the value can be passed to the methods of `store`. */
function keyCallsWith(value, store) {
  const withOptions = (key, options) => [
    () => store.get(key, options),
    () => store.list(key, options),
    () => store.observe(key, options).next(),
    () => store.put(key, "value", options),
    () => store.delete(key, options),
    () => store.commit({ delete: [key] }, options),
  ];
  const txns = [value, { if: value }, { put: value }, { publish: value }, { delete: value },
    { if: { [name()]: value } }, { put: { [name()]: value } },
    { publish: { [name()]: value } }];
  return [
    ...withOptions(value), ...withOptions(name(), value), ...withOptions(name(), { signal: value }),
    () => store.put(name(), value),
    ...txns.map((txn) => () => store.commit(txn)),
  ];
}

/** Returns a function for each place in the API where the value can be passed. */
function callsWith(value, session, held) {
  const withOptions = (options) => [
    () => release(client.lock(name(), options)),
    () => client.withLock(name(), options, () => {}),
    () => release(client.campaign(name(), "value", options)),
    () => lead(client, name(), "value", options, () => {}),
    () => register(client, name(), "value", options, () => {}),
  ];
  const reads = (...given) => [
    () => client.describe(...given),
    () => client.leader(...given),
    () => client.observe(...given).next(),
  ];
  return [
    () => release(client.lock(value, { timeoutMs: 100 })),
    () => release(client.tryLock(value)),
    () => release(client.campaign(value, "value", { timeoutMs: 100 })),
    () => release(client.campaign(name(), value)),
    () => client.withLock(name(), {}, value),
    () => lead(value, name(), "value", () => {}),
    () => lead(client, value, "value", () => {}),
    () => lead(client, name(), value, () => {}),
    () => lead(client, name(), "value", {}, value),
    () => register(value, name(), "value", () => {}),
    () => register(client, value, "value", () => {}),
    () => register(client, name(), value, () => {}),
    () => register(client, name(), "value", {}, value),
    () => keys(value),
    ...keyCallsWith(value, keys(client)), ...keyCallsWith(value, keys(held)),
    () => publish(value, name(), "value"),
    () => publish(held, value, "value"),
    () => publish(held, name(), value),
    () => publish(held, name(), "value", value),
    () => publish(held, name(), "value", { signal: value }),
    ...withOptions(value),
    ...LOCK_OPTIONS.flatMap((key) => withOptions({ [key]: value })),
    ...reads(value), ...reads(name(), value), ...reads(name(), { signal: value }),
    () => session.acquire(value, 100),
    () => session.acquire(name(), value),
    () => session.release(value, "1"),
    () => session.release(name(), value),
    () => session.holds(value),
    async () => (await Session.open([ENDPOINTS], value)).close(),
    ...["ca", "cert", "key", "logger"].map((key) =>
      () => withClient({ logger() {}, [key]: value, unknown: 1 })),
    () => withClient({ endpoints: [ENDPOINTS, `unix:/missing/${String(value)}`], logger() {} }),
  ];
}

async function main() {
  const session = await Session.open([ENDPOINTS], 600000);
  const held = await client.lock("odd/held", { ttlMs: 600000 });
  for (const value of VALUES) {
    // First alone, and then among many other calls, with which it shares a write.
    for (const call of callsWith(value, session, held)) await attempt(call).catch(() => {});
    await Promise.allSettled(callsWith(value, session, held).map(attempt));
  }

  await assert.rejects(client.lock(42n), TypeError);
  await assert.rejects(session.acquire(42n), TypeError);
  // A value that JSON turns into a string is a valid name.
  const id = { toJSON: () => "odd/id" };
  await client.withLock(id, ({ tokens }) => assert(tokens.has("odd/id")));
  assert(held.held && await session.acquire(name()));

  // Closing fails any request that a call has left behind, which would otherwise take 30 s.
  await Promise.all([session.close(), client.close()]);
  await sleep(100);
  console.log("survived");
}

main();

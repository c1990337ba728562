// The Node client's keys behind the commands that keys_driver.py describes.
import { EventEmitter, on } from "node:events";
import { createInterface } from "node:readline";
import { HoldfastError, connect, keys, publish, register } from "holdfast";

const say = (id, kind, text) => console.log(`${id} ${kind} ${String(text).replace(/\n/g, " ")}`);
const client = connect({ logger: (text) => say("log", "ok", text) });
const grants = new Map();
const cancels = new Map();
const inboxes = new EventEmitter();

const bytesOf = (word = "x") => new Uint8Array(Buffer.from(word.slice(1), "hex"));
const textOf = (word) => Buffer.from(bytesOf(word)).toString();
const hex = (value) => `x${Buffer.from(value).toString("hex")}`;
const valueOf = (given, word = given.value) => (given.text ? textOf(word) : bytesOf(word));
const stateOf = (all) =>
  all.map(({ key, valueBytes, revision }) => `${hex(key)}:${hex(valueBytes)}:${revision}`).join(" ");

function recordOf(items, convert) {
  const pairs = items.split(",").map((item) => item.split(":"));
  return Object.fromEntries(pairs.map(([key, rest]) => [textOf(key), convert(rest)]));
}

function txnOf(given) {
  const txn = {};
  if (given.if) txn.if = recordOf(given.if, BigInt);
  if (given.put) txn.put = recordOf(given.put, (word) => valueOf(given, word));
  if (given.publish) txn.publish = recordOf(given.publish, (word) => valueOf(given, word));
  if (given.delete) txn.delete = given.delete.split(",").map(textOf);
  return txn;
}

function optionsOf({ ttl, also, shared, capacity }, signal) {
  const options = { ttlMs: Number(ttl), signal };
  if (also) options.names = [textOf(also)];
  if (shared) options.shared = true;
  if (capacity) options.capacity = Number(capacity);
  return options;
}

// Each of these would write the key without its condition or its guard, if it were accepted.
const mistakes = {
  undefined_revision: (key) => keys(client).commit({ if: { [key]: undefined }, put: { [key]: "" } }),
  map: (key) => keys(client).commit({ if: new Map([[key, 1n]]), put: { [key]: "" } }),
  unknown_field: (key) => keys(client).commit({ iff: { [key]: 1n }, put: { [key]: "" } }),
  own_grant: (key, grant) => keys({ token: grant.token, held: true }).put(key, ""),
  own_publisher: (key, grant) => publish({ token: grant.token, held: true }, key, ""),
};

const verbs = {
  get: ({ store, key, signal }) =>
    store.get(key, { signal }).then((found) => stateOf(found === null ? [] : [found])),
  text: ({ store, key }) => store.get(key).then(({ value }) => hex(value)),
  list: ({ store, key, signal }) => store.list(key, { signal }).then(stateOf),
  async observe({ id, given, store, key, signal, emit }) {
    const inbox = given.step && on(inboxes, id, { signal });
    for await (const all of store.observe(key, { signal })) {
      emit(stateOf(all));
      if (inbox) await inbox.next();
    }
  },
  put: ({ given, store, key, signal }) => store.put(key, valueOf(given), { signal }),
  delete: ({ store, key, signal }) => store.delete(key, { signal }),
  async commit({ given, store, signal }) {
    const revisions = await store.commit(txnOf(given), { signal });
    return [...revisions].map(([key, revision]) => `${hex(key)}:${revision}`).join(" ");
  },
  publish: ({ given, grant, key, signal }) => publish(grant, key, valueOf(given), { signal }),
  register({ id, given, key, signal, emit }) {
    const inbox = on(inboxes, id);
    return register(client, key, textOf(given.value), optionsOf(given, signal),
      async (grant, stop) => {
        grants.set(id, grant);
        emit(`working ${grant.token}`);
        stop.onabort = () => emit("told");
        const { value: [message] } = await inbox.next();
        stop.onabort = null;
        if (message === "fail") throw new Error("planted failure");
      });
  },
  async lock({ id, given, key, signal }) {
    grants.set(id, await client.lock(key, optionsOf(given, signal)));
    return grants.get(id).token;
  },
  held: ({ grant }) => grant.held,
  release: ({ grant }) => grant.release(),
  send({ given }) { inboxes.emit(given.of, given.message); },
  cancel: ({ given }) => cancels.get(given.of).abort(),
  close: () => client.close(),
  ready() {},
  mistake: ({ given, grant, key }) => mistakes[given.which](key, grant),
};

function kindOf(error, grant) {
  if (grant?.signal.aborted && error === grant.signal.reason) return "lost";
  if (error.name === "AbortError") return "cancelled";
  return error instanceof HoldfastError ? error.code : "failed";
}

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [id, verb, ...words] = line.split(" ");
  const given = Object.fromEntries(words.map((word) => word.split("=")));
  const grant = grants.get(given.of);
  let events = 0;
  cancels.set(id, new AbortController());
  try {
    const result = await verbs[verb]({
      id, given, grant, key: textOf(given.key), store: keys(grant ?? client),
      signal: cancels.get(id).signal, emit: (text) => say(`${id}/${++events}`, "ok", text),
    });
    say(id, "ok", result ?? "");
  } catch (error) {
    say(id, kindOf(error, grant), error.message);
  }
});

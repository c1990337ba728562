// The Node client behind the commands that holders.py describes. It needs --expose-gc.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { connect, keys, publish, register } from "holdfast";

const client = connect();
const grants = new Map();
let state = [];

const verbs = {
  async lock(worker, name, waitMs) {
    const grant = await client.tryLock(name, { timeoutMs: Number(waitMs) });
    grants.set(worker, grant);
    return grant ? grant.token : "busy";
  },
  held: (worker) => grants.get(worker).held,
  release: (worker) => grants.get(worker).release(),
  async observe(worker, name) {
    for await (const leader of client.observe(name)) void leader;
  },
  put: (worker, key, value) => keys(grants.get(worker)).put(key, value),
  publish: (worker, key, value) => publish(grants.get(worker), key, value),
  register: (worker, key) => register(client, key, "up", (grant, signal) => once(signal, "abort")),
  async follow(worker, prefix) {
    for await (const all of keys(client).observe(prefix)) state = all;
  },
  state: () => state.map(({ key, value }) => `${key}=${value}`).join(" "),
  heap() {
    global.gc();
    return process.memoryUsage().heapUsed;
  },
};

createInterface({ input: process.stdin }).on("line", async (line) => {
  const [worker, verb, ...args] = line.split(" ");
  try {
    console.log(`${worker} ok ${await verbs[verb](worker, ...args)}`);
  } catch (error) {
    console.log(`${worker} failed ${JSON.stringify(error.message)}`);
  }
});

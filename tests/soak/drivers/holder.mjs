// The Node client behind the commands that holders.py describes. It needs --expose-gc.
import { createInterface } from "node:readline";
import { connect } from "holdfast";

const client = connect();
const grants = new Map();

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

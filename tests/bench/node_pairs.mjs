// The benchmark's Node client. languages.py describes its arguments and its output.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { connect } from "holdfast";

const lockName = (worker) => `bench/${process.pid}/${worker}`;

async function step(client) {
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  while (!(await lines.next()).done) {
    const grant = await client.lock(lockName(0));
    console.log("acquired");
    await grant.release();
    console.log("released");
  }
}

async function load(client, workers, warmUpS, seconds) {
  let pairs = 0;
  let stopping = false;
  const running = Array.from({ length: workers }, async (_, worker) => {
    const name = lockName(worker);
    while (!stopping) {
      await (await client.lock(name)).release();
      pairs++;
    }
  });
  await sleep(warmUpS * 1000);
  pairs = 0;
  const [before, began] = [process.cpuUsage(), performance.now()];
  await sleep(seconds * 1000);
  const { user, system } = process.cpuUsage(before);
  const elapsedS = (performance.now() - began) / 1000;
  console.log(JSON.stringify({ pairs_s: pairs / elapsedS, cpu_us: (user + system) / pairs }));
  stopping = true;
  await Promise.all(running);
}

async function main(numbers) {
  const client = connect();
  if (numbers.length === 0) {
    await step(client);
    process.exit();
  }
  await load(client, ...numbers);
  await client.close();
}

main(process.argv.slice(2).map(Number));

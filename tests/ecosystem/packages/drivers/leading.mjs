// One call of lead(). leaders.py describes the commands and the events.
import { EventEmitter, once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError, connect, keys, lead } from "holdfast";

const [name, value, ttl] = process.argv.slice(2);
const client = connect();
const commands = new EventEmitter();
const stop = new AbortController();

const brief = () => AbortSignal.timeout(200);
const lastCalls = {
  "close-inside": () => client.close(),
  put: () => keys(client).put(name, ""),
  stall: () => keys(client).get(name, { signal: brief() }),
  async wait() {
    const [held, ttlMs] = [`${name}/held`, 600000];
    await client.tryLock(held, { ttlMs }); // opens the session, which could take too long
    await client.lock(held, { ttlMs, signal: brief() });
  },
  expire: () => sleep(60000, null, { signal: brief() }),
};

async function work(grant, signal) {
  console.log(`working ${grant.token}`);
  signal.onabort = () => console.log("told");
  const [command] = await once(commands, "command");
  signal.onabort = null;
  if (command === "fail") throw new Error("planted failure");
  if (command === "forge") throw new Error("wrapped", { cause: new Error("a\nFORGED\r\x1b[2J") });
  if (command === "cancel") await sleep(0, null, { signal: AbortSignal.abort() });
  if (command === "resign") await grant.release();
  await lastCalls[command]?.().catch((cause) => {
    throw new Error("wrapped", { cause });
  });
}

process.on("SIGTERM", () => {
  stop.abort();
  console.error("got SIGTERM");
});
createInterface({ input: process.stdin })
  .on("line", (line) => (line === "close" ? client.close() : commands.emit("command", line)))
  .on("close", () => process.exit());
console.log("ready");
lead(client, name, value, { ttlMs: ttl * 1000, signal: stop.signal }, work)
  .finally(() => console.error("lead is over"))
  .then(() => "returned",
    (error) => (error instanceof HoldfastError ? error.code : `failed ${error.message}`))
  .then(console.log);

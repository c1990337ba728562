// Many separate Node clients that run for elections. election_crowds.py describes its input and
// output.
import { once } from "node:events";
import { createInterface } from "node:readline";

import { connect, lead } from "holdfast";

async function campaign(name) {
  await lead(connect({ logger: () => {} }), name, "", async (grant, signal) => {
    console.log(`leads ${name} ${grant.token}`);
    if (!signal.aborted) await once(signal, "abort");
    console.log(`lost ${name} ${grant.token}`);
  });
  throw new Error(`${name}: lead has returned`);
}

createInterface({ input: process.stdin }).on("line", campaign).on("close", () => process.exit());

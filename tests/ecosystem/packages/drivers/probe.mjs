// Tries settings, as probes.py describes.
import { inspect } from "node:util";
import { connect } from "holdfast";

async function attempt([name, ms, endpoints, ca, cert, key]) {
  let client;
  try {
    client = connect({ endpoints, ca, cert, key });
    await client.lock(name, { signal: AbortSignal.timeout(Number(ms)) });
    console.log("ok");
  } catch (error) {
    console.log(client ? "failed" : "refused", inspect(error).replace(/\s+/g, " "));
  }
  if (client) await client.close();
}

async function main(args) {
  while (args.length > 0) await attempt(args.splice(0, 6).map((each) => each || undefined));
}

main(process.argv.slice(2));

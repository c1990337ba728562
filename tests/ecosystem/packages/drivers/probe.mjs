// Tries settings, as probes.py describes.
import { inspect } from "node:util";
import { connect } from "holdfast";

for (const args = process.argv.slice(2); args.length > 0;) {
  const [name, ms, endpoints, ca, cert, key] = args.splice(0, 6).map((each) => each || undefined);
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

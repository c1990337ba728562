// The benchmark's Node observer of keys. keys.py describes its arguments and its output.
import { connect, keys } from "holdfast";

/* global gc */
function liveHeapBytes() {
  gc(); // needs --expose-gc
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function observe(prefix) {
  for await (const list of keys(connect()).observe(prefix)) {
    const newest = list.reduce((most, { revision }) => (revision > most ? revision : most), 0n);
    console.log(`${list.length} ${newest} ${list[0].value === "heap" ? liveHeapBytes() : 0}`);
  }
}

observe(process.argv[3]);

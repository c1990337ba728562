// Keeps the process alive during a call that may have no timer or socket of its own.
"use strict";

const KEEP_ALIVE_MS = 3600000;

/** Returns a function that lets the process exit again. */
function keepAlive() {
  const timer = setInterval(() => {}, KEEP_ALIVE_MS);
  return () => clearInterval(timer);
}

/**
 * Renewals don't keep the process alive, and neither does work that only waits for its signal.
 * @template T
 * @param {() => Promise<T>} call
 */
async function keepingAlive(call) {
  const letExit = keepAlive();
  try {
    return await call();
  } finally {
    letExit();
  }
}

module.exports = { keepAlive, keepingAlive };

// Keeps the process alive during a call that runs the program's work.
"use strict";

const KEEP_ALIVE_MS = 3600000;

/**
 * Renewals don't keep the process alive, and neither does work that only waits for its signal.
 * @template T
 * @param {() => Promise<T>} call
 */
async function keepingAlive(call) {
  const timer = setInterval(() => {}, KEEP_ALIVE_MS);
  try {
    return await call();
  } finally {
    clearInterval(timer);
  }
}

module.exports = { keepingAlive };

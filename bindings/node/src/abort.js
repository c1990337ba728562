// What Node 18's AbortSignal lacks: many listeners, several parents, and a timeout that can end.
"use strict";

const LONGEST_TIMER_MS = 2 ** 31 - 1;

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listeners = new WeakMap();

/**
 * Inside onAbort(), this closure would retain the first listener for as long as the signal lives.
 * @param {AbortSignal} signal
 */
function startListening(signal) {
  /** @type {Set<() => void>} */
  const all = new Set();
  listeners.set(signal, all);
  signal.addEventListener("abort", () => all.forEach((each) => each()), { once: true });
  return all;
}

/**
 * Adds only one listener to a signal, since Node warns at eleven.
 * @param {AbortSignal} signal
 * @param {() => void} listener
 * @returns {() => void} removes the listener
 */
function onAbort(signal, listener) {
  const all = listeners.get(signal) || startListening(signal);
  if (signal.aborted) listener();
  else all.add(listener);
  return () => all.delete(listener);
}

/**
 * Gives `work` a signal that aborts with any parent, at the limit, and when `work` has ended.
 * @template T
 * @param {(AbortSignal | undefined)[]} parents
 * @param {(signal: AbortSignal) => Promise<T>} work
 * @param {{ms: number, error: () => unknown}} [limit]
 */
async function scoped(parents, work, limit) {
  const scope = new AbortController();
  const removers = parents.map((each) => each && onAbort(each, () => scope.abort(each.reason)));
  const timer = limit && limit.ms <= LONGEST_TIMER_MS
    ? setTimeout(() => scope.abort(limit.error()), limit.ms) : undefined;
  try {
    return await work(scope.signal);
  } finally {
    clearTimeout(timer);
    removers.forEach((remove) => remove && remove());
    scope.abort(null);
  }
}

/**
 * Settles as `promise` does, or rejects as soon as the signal aborts.
 * @template T
 * @param {Promise<T>} promise
 * @param {AbortSignal} signal
 * @returns {Promise<T>}
 */
function abortable(promise, signal) {
  return new Promise((resolve, reject) => {
    const remove = onAbort(signal, () => reject(signal.reason));
    promise.then(resolve, reject).finally(remove);
  });
}

/**
 * Resolves after that time, or as soon as a signal aborts.
 * @param {number} ms
 * @param {(AbortSignal | undefined)[]} signals
 */
function sleep(ms, signals) {
  return scoped(signals, (scope) => new Promise((resolve) => onAbort(scope, () => resolve(null))),
    { ms, error: () => null });
}

module.exports = { abortable, onAbort, scoped, sleep };

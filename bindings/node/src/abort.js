// Cancellation: scopes with many listeners, several parents, and a timeout that can be cleared.
"use strict";

const LONGEST_TIMER_MS = 2 ** 31 - 1;

/**
 * A lightweight AbortController and AbortSignal in one. Each request needs several, and Node's are
 * expensive to create and to abort. Applications never see a Scope.
 */
class Scope {
  constructor() {
    this.aborted = false;
    /** @type {any} */
    this.reason = undefined;
    /** @type {Set<() => void>} */
    this.listeners = new Set();
  }

  /** @param {unknown} [reason] defaults to an AbortError: a polyfill's signal may have none */
  abort(reason = Object(AbortSignal).abort().reason) {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    for (const listener of this.listeners) listener();
  }

  throwIfAborted() {
    if (this.aborted) throw this.reason;
  }
}

/** @typedef {Scope | AbortSignal | undefined} Parent A scope, or the program's optional signal. */

/** @type {WeakMap<AbortSignal, {all: Set<() => void>, callAll: () => void}>} */
const listeners = new WeakMap();

/**
 * Adds the one event listener that calls all of a signal's listeners. If onAbort() created this
 * closure, the closure would keep the first listener from being garbage-collected.
 * @param {AbortSignal} signal
 */
function startListening(signal) {
  /** @type {Set<() => void>} */
  const all = new Set();
  const shared = { all, callAll: () => all.forEach((each) => each()) };
  signal.addEventListener("abort", shared.callAll, { once: true });
  listeners.set(signal, shared);
  return shared;
}

/**
 * Shares one event listener per signal, because Node warns if a signal has more than ten. That
 * listener is removed with its last user, because Node retains a signal from AbortSignal.any() or
 * AbortSignal.timeout() while it has one.
 * @param {Scope | AbortSignal} signal
 * @param {() => void} listener
 * @returns {() => void} removes the listener
 */
function onAbort(signal, listener) {
  if (signal.aborted) {
    listener();
    return () => {};
  }
  if (signal instanceof Scope) {
    signal.listeners.add(listener);
    return () => signal.listeners.delete(listener);
  }
  const { all, callAll } = listeners.get(signal) || startListening(signal);
  all.add(listener);
  return () => {
    if (!all.delete(listener) || all.size > 0) return;
    listeners.delete(signal);
    signal.removeEventListener("abort", callAll);
  };
}

/**
 * Runs `work` with a scope that aborts with any parent, at the time limit, or when `work` settles.
 * @template T
 * @param {Parent[]} parents
 * @param {(scope: Scope) => Promise<T>} work
 * @param {{ms: number, error: () => unknown}} [limit]
 */
async function scoped(parents, work, limit) {
  const scope = new Scope();
  const removers = parents.map((each) => each && onAbort(each, () => scope.abort(each.reason)));
  const timer = limit && limit.ms <= LONGEST_TIMER_MS
    ? setTimeout(() => scope.abort(limit.error()), limit.ms) : undefined;
  try {
    return await work(scope);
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
 * @param {Scope} signal
 * @returns {Promise<T>}
 */
function abortable(promise, signal) {
  return new Promise((resolve, reject) => {
    const remove = onAbort(signal, () => reject(signal.reason));
    promise.then(resolve, reject).finally(remove);
  });
}

/**
 * Resolves after `ms`, or as soon as a signal aborts.
 * @param {number} ms
 * @param {Parent[]} signals
 */
function sleep(ms, signals) {
  return scoped(signals, (scope) => new Promise((resolve) => onAbort(scope, () => resolve(null))),
    { ms, error: () => null });
}

module.exports = { Scope, abortable, onAbort, scoped, sleep };

// Support for `await using`.
"use strict";

// Node has this symbol from 18.18 and 20.4 on. Without it, code compiled by TypeScript would
// acquire the lock and then throw. If the program later runs its own `??=` polyfill, that keeps the
// symbol defined here.
if (!Object(Symbol).asyncDispose) {
  Reflect.set(Symbol, "asyncDispose", Symbol.for("nodejs.asyncDispose"));
}

/**
 * @template T
 * @param {{prototype: T}} Class
 * @param {(object: T) => Promise<void>} dispose
 */
function makeDisposable({ prototype }, dispose) {
  const { asyncDispose } = Object(Symbol);
  if (!asyncDispose) return; // Symbol is frozen, so the polyfill above failed
  Object.defineProperty(prototype, asyncDispose, {
    value() {
      return dispose(this);
    },
    writable: true,
    configurable: true,
  });
}

module.exports = { makeDisposable };

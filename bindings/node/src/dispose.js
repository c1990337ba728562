// Support for `await using`.
"use strict";

/**
 * @template T
 * @param {{prototype: T}} Class
 * @param {(object: T) => Promise<void>} dispose
 */
function makeDisposable({ prototype }, dispose) {
  Object.defineProperty(prototype, Object(Symbol).asyncDispose, {
    value() {
      return dispose(this);
    },
    writable: true,
    configurable: true,
  });
}

module.exports = { makeDisposable };

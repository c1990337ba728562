// Keeps the work that callers share out of each caller's AsyncLocalStorage context.
"use strict";

const { AsyncResource } = require("node:async_hooks");

/**
 * Returns a function that runs work in the current context. The client's components call this in
 * their constructors, and so capture the context of connect().
 * @returns {<T>(work: () => T) => T}
 */
function captureContext() {
  const resource = new AsyncResource("Holdfast");
  return (work) => resource.runInAsyncScope(work);
}

module.exports = { captureContext };

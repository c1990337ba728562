// Chooses a random one of the nearest addresses, so that one hung node doesn't make all clients
// reconnect at once.
"use strict";

const { now } = require("./clock.js");
const { STATUS, WITHIN_MS, statusIn } = require("./survey.js");

// An address is near if it responds within this time after the fastest one, or within half of the
// fastest one's response time.
const NEAR_WITHIN_MS = 10;
// How long the first lock waits for the fastest address.
const START_WITHIN_MS = 1000;

/**
 * @typedef {import("./endpoint.js").Target} Target
 * @typedef {import("./router.js").Router} Router
 */

/** @param {Target[]} targets */
function shuffled([...targets]) {
  const take = () => Math.min(Math.floor(Math.random() * targets.length), targets.length - 1);
  return Array.from({ length: targets.length }, () => targets.splice(take(), 1)[0]);
}

/**
 * Ignores nodes that know no leader. Lets the requests to distant addresses continue, so that their
 * connections stay open.
 * @param {Router} router
 * @param {Target[]} targets
 * @returns {Promise<Target[]>}
 */
function findNear(router, targets) {
  return new Promise((resolve) => {
    const began = now();
    const near = new Set();
    const stop = () => {
      timers.splice(0).forEach(clearTimeout);
      resolve(targets.filter((target) => near.has(target)));
    };
    /** @type {ReturnType<typeof setTimeout>[]} empty once the result is known */
    const timers = [setTimeout(stop, START_WITHIN_MS)];
    targets.forEach(async (target) => {
      const { response, hangUp, unref } = router.connections.send(target, STATUS);
      unref();
      const timer = setTimeout(hangUp, WITHIN_MS);
      timer.unref();
      const status = await response.then(statusIn, () => undefined);
      clearTimeout(timer);
      if (!status || !status.leader || timers.length === 0) return;
      if (near.add(target).size === targets.length) return stop();
      if (near.size > 1) return;
      timers.push(setTimeout(stop, Math.max(NEAR_WITHIN_MS, (now() - began) / 2)));
    });
  });
}

/**
 * Asks the addresses for their status again, because only some of their responses to the survey had
 * to wait for a handshake. Returns undefined if there is no choice.
 * @param {Router} router
 * @param {Target[]} targets those that have just responded to the survey
 */
async function chooseNearby(router, targets) {
  // Another transport could change the client's identity.
  if (targets.length < 2 || !router.endpoints.every(({ hasTls }) => hasTls)) return undefined;
  return (await findNear(router, shuffled(targets))).shift();
}

module.exports = { chooseNearby };

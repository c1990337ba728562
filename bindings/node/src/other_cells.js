// Fails observers and campaigns once other cells, and only those, have been responding for 30 s. A
// client never switches cells, so after a restore they would otherwise wait for ever.
"use strict";

const { scoped } = require("./abort.js");
const { LONGEST_PAUSE_MS } = require("./address.js");
const { BadAnswer, OtherCell, RestoredCell } = require("./answer.js");
const { now } = require("./clock.js");
const { HoldfastError, unavailable } = require("./errors.js");
const { rejectionOf } = require("./refusal.js");

const REPLACED_AFTER_MS = 30000;
// A campaign that begins within this time after another one continues that one's count. Without
// this, the count would never reach 30 s, because lead() starts a new campaign whenever one has
// failed to open a session for that long.
const CAMPAIGN_RESUMES_WITHIN_MS = 5000;

/**
 * @typedef {import("./abort.js").Scope} Scope
 *
 * @typedef {object} WaitingCall A campaign, or one read of an observer.
 * @property {boolean} isCampaign it counts only restores of the client's cell. If lead() failed
 *   because of an older or unrelated cell, the restarted program would accept that cell.
 * @property {Scope} scope
 * @property {number} failsAt
 * @property {ReturnType<typeof setTimeout>} [timer]
 */

/** The cause of the error with which a call fails here. */
class Replaced extends Error {
  /** @param {Error} cause */
  constructor(cause) {
    super(`only another cell has responded for ${REPLACED_AFTER_MS / 1000} s: ${cause.message}`,
      { cause });
  }
}

/** @param {unknown} error */
const isReplaced = (error) => Object(error).cause instanceof Replaced;

/** @param {Error} error */
const isNodesOwn = (error) => error instanceof HoldfastError || !!rejectionOf(error) ||
  (error instanceof BadAnswer && "code" in error);

class OtherCells {
  constructor() {
    /** @type {Set<WaitingCall>} */
    this._calls = new Set();
    /** True if another cell has responded since the client's own did. */
    this._areResponding = false;
    /** @type {{failsAt: number, endedAt: number} | undefined} */
    this._lastCampaign = undefined;
  }

  /**
   * Runs the work, and aborts it if other cells have replaced the client's own.
   * @template T
   * @param {import("./abort.js").Parent[]} signals
   * @param {boolean} isCampaign
   * @param {(scope: Scope) => Promise<T>} work
   */
  unlessReplaced(signals, isCampaign, work) {
    return scoped(signals, async (scope) => {
      const last = isCampaign && this._lastCampaign;
      const resumes = last && now() < last.endedAt + CAMPAIGN_RESUMES_WITHIN_MS;
      /** @type {WaitingCall} */
      const call = { isCampaign, scope, failsAt: resumes ? last.failsAt : Infinity };
      this._calls.add(call);
      try {
        return await work(scope);
      } finally {
        this._calls.delete(call);
        clearTimeout(call.timer);
        if (isCampaign && call.failsAt < Infinity) {
          // A program that campaigns in a loop would spin if the count continued after it ran out.
          this._lastCampaign =
            isReplaced(scope.reason) ? undefined : { failsAt: call.failsAt, endedAt: now() };
        }
      }
    });
  }

  /** @param {Error} error */
  onFailure(error) {
    if (error instanceof OtherCell) {
      this._areResponding = true;
      for (const call of this._calls) {
        if (!call.isCampaign || error instanceof RestoredCell) count(call, error);
      }
    } else if (isNodesOwn(error)) {
      this.onOwnCell(); // it still exists, but may have no leader
    }
  }

  onOwnCell() {
    if (!this._areResponding) return;
    [this._areResponding, this._lastCampaign] = [false, undefined];
    for (const call of this._calls) {
      clearTimeout(call.timer);
      [call.timer, call.failsAt] = [undefined, Infinity];
    }
  }
}

/**
 * @param {WaitingCall} call
 * @param {Error} response
 */
function count(call, response) {
  call.failsAt = Math.min(call.failsAt, now() + REPLACED_AFTER_MS);
  // The timer starts only when a pause may delay the next response beyond the limit. One stray
  // response at the start of an outage therefore doesn't fail the call.
  if (call.timer || call.failsAt - now() > LONGEST_PAUSE_MS) return;
  call.timer = setTimeout(() => call.scope.abort(unavailable(new Replaced(response))),
    Math.max(call.failsAt - now(), 0));
}

module.exports = { OtherCells, isReplaced };

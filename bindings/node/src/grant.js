// A granted lock, or several locks that were acquired together.
"use strict";

const { abortable, onAbort, scoped } = require("./abort.js");
const { CLOSE_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { HoldfastError, hasCode, lost, nameLoss } = require("./errors.js");

// How long release() waits for the session's deletion after a forced release.
const FORCED_CLOSE_WITHIN_MS = 1000;

const releaseReason = () =>
  new HoldfastError({ code: "released", message: "the lock was released" });

class Grant {
  /**
   * @param {import("./client.js").Client} client
   * @param {import("./changes.js").Changes} session
   * @param {import("./answer.js").Hold[]} holds
   * @param {number} maxHoldMs 0 is no limit
   */
  constructor(client, session, holds, maxHoldMs) {
    this.token = BigInt(holds[0].token);
    this.tokens = new Map(holds.map(({ lock, token }) => [lock, BigInt(token)]));
    this.permitNumbers = holds[0].permitNumbers || [];
    this._client = client;
    this._pool = client._pool;
    this._session = session;
    this._holds = holds;
    this._isReleased = false;
    /** @type {import("./commit.js").GuardedWriter | undefined} created by keys() or publish() */
    this._writer = undefined;
    /** @type {AbortController | undefined} */
    this._controller = undefined;
    Object.defineProperty(this, "signal", OWN_SIGNAL);
    const { lease } = session;
    lease.lock = holds[0].lock;
    if (maxHoldMs) {
      lease.endsAt = now() + maxHoldMs;
      lease.cell.renewer.scanBy(lease.endsAt);
    }
    this._unlink = onAbort(lease.signal, () => {
      this._ending().abort(nameLoss(holds[0].lock, lease.signal.reason));
      this._logLoss(lease.signal.reason);
      if (now() >= lease.endsAt) this._pool.discard(session);
    });
    /** @type {Promise<void> | undefined} */
    this._released = undefined;
  }

  get signal() {
    return this._ending().signal;
  }

  get held() {
    return !this._isReleased && this._session.lease.isAlive();
  }

  release() {
    this._released = this._released || this._giveBack();
    return this._released;
  }

  [Symbol.asyncDispose]() {
    // If the application has called release(), that call has already reported the outcome.
    return this._released ? this._released.catch(() => {}) : releaseAfterWork(this);
  }

  async _giveBack() {
    const session = this._session;
    const { cell } = session.lease;
    if (!this.held) {
      await this._discard(session.lease.wasForced);
      throw this.signal.reason;
    }
    this._unlink();
    session.lease.lock = "";
    session.lease.endsAt = Infinity; // the session's next grant must not inherit the time limit
    // Set _released before aborting the signal, because a listener may call release().
    const released = scoped([], (signal) => this._send(signal), cell.within(CLOSE_WITHIN_MS))
      .catch(async (error) => {
        const { timedOut, wasForced } = session.lease;
        await this._discard(wasForced || hasCode(error, "notHeld"));
        // The work finished under the lock, so a lease deadline that passes now is not a loss.
        if (timedOut || hasCode(error.cause, "closed")) throw cell.outage.unavailable();
        const outcome = hasCode(error, "notHeld") ? lost(error) : error;
        this._logLoss(outcome);
        throw nameLoss(this._holds[0].lock, outcome);
      });
    this._released = released;
    this._isReleased = true;
    if (this._controller) this._controller.abort(releaseReason());
    await released;
  }

  /**
   * Closes the session after a loss or a failed release. After a forced release it waits briefly,
   * because the next holder waits for the close, and the program may be about to exit.
   * @param {boolean} wasForced
   */
  async _discard(wasForced) {
    const deletion = this._pool.discard(this._session);
    if (!wasForced) return;
    const limit = { ms: FORCED_CLOSE_WITHIN_MS, error: () => null };
    await scoped([], (signal) => abortable(deletion, signal), limit).catch(() => {});
  }

  /** Creates the signal's controller on first use, because it and its abort reason are costly. */
  _ending() {
    if (!this._controller) {
      this._controller = new AbortController();
      if (this._isReleased) this._controller.abort(releaseReason());
    }
    return this._controller;
  }

  /** @param {Error & {cause: Error}} error */
  _logLoss(error) {
    if (!hasCode(error, "leaseLost") || hasCode(error.cause, "closed")) return;
    this._session.lease.cell.log.lost(this._holds[0], error.cause);
  }

  /** @param {import("./abort.js").Scope} signal */
  async _send(signal) {
    const session = this._session;
    if (session.lease.terms.minHoldMs === 0 && !this._writer?.ephemeral.hasPublished) {
      await session.release(this._holds, signal);
      this._pool.keepIdle(session);
      return;
    }
    // A release request would free the lock before its minimum hold time, and leave the published
    // keys, so close the lease instead. Closing doesn't report a lost lock, so renew first.
    await session.lease.post("renew", {}, signal);
    const error = await abortable(this._pool.discard(session), signal);
    if (error) throw error;
  }
}

// A copy of a grant, as in `fetch(url, { ...grant })`, has only the grant's own properties.
const OWN_SIGNAL = {
  ...Object.getOwnPropertyDescriptor(Grant.prototype, "signal"), enumerable: true,
};

/**
 * Releases at the end of `withLock` or of an `await using` block.
 * @param {Grant} grant
 */
async function releaseAfterWork(grant) {
  // A lost lock overrides the work's own error, because the loss may have caused that error. An
  // unconfirmed release is not an error, because the work finished under the lock.
  await grant.release().catch((error) => {
    if (hasCode(error, "leaseLost")) throw error;
  });
}

module.exports = { Grant, releaseAfterWork };

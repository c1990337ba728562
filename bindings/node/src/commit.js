// Sends transactions: a client's in a pooled session, and a grant's in the grant's own session.
"use strict";

const { scoped } = require("./abort.js");
const { OPEN_WITHIN_MS } = require("./cell.js");
const { now } = require("./clock.js");
const { EphemeralKeys } = require("./ephemeral.js");
const { HoldfastError, hasCode, unavailable } = require("./errors.js");
const { DEFAULT_TTL_MS } = require("./options.js");
const { AsyncSemaphore } = require("./semaphore.js");
const { Txn } = require("./txn.js");

const POOLED_TERMS = { ttlMs: DEFAULT_TTL_MS, minHoldMs: 0 };
// The limit on a client's concurrent writes, each of which needs a session. A burst would otherwise
// exhaust a quota of leases, and take all of MAX_OPENINGS, which some releases need.
const MAX_WRITES = 32;
// The limit on writes whose values exceed LARGE_WRITE_BYTES, including those of grants. On a
// low-bandwidth link, more uploads would delay the reads that share their stream.
const MAX_LARGE_WRITES = 4;
const LARGE_WRITE_BYTES = 16 << 10;

/**
 * @typedef {import("./txn.js").Operations} Operations
 * @typedef {Map<string, bigint>} Revisions The new revision of each key that was put.
 */

/**
 * @param {import("./answer.js").Answer} answer
 * @returns {Revisions}
 */
function revisionsIn({ error, succeeded, results = [] }) {
  if (error) throw error;
  if (!succeeded) {
    const message = "a key doesn't have the required revision";
    throw new HoldfastError({ code: "conflict", message });
  }
  return new Map(results.flatMap(
    (result) => (typeof result === "boolean" ? [] : [[result.key, BigInt(result.revision)]])));
}

/** The writes of a client. */
class PooledWriter {
  /** @param {import("./client.js").Client} client */
  static of(client) {
    client._writer = client._writer || new PooledWriter(client);
    return client._writer;
  }

  /** @param {import("./client.js").Client} client */
  constructor(client) {
    this._client = client;
    this._turns = new AsyncSemaphore(MAX_WRITES);
    this._largeTurns = new AsyncSemaphore(MAX_LARGE_WRITES);
  }

  /**
   * Never retries in another session, which could apply the transaction twice.
   * @param {Operations} operations
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<Revisions>}
   */
  commit(operations, signal) {
    const txn = new Txn(operations);
    const { _cell: cell, _closing: closing } = this._client;
    return scoped([signal, closing], async (scope) => {
      scope.throwIfAborted();
      if (txn.size === 0) return new Map();
      const answer = await scoped([scope], (untilSession) => this._inTurn(txn, untilSession,
        async () => this._sendAndGiveBack(txn, await this._takeLiveSession(untilSession), scope)),
      cell.within(OPEN_WITHIN_MS));
      if (hasCode(answer.error, "leaseNotFound")) {
        throw unavailable(answer.error, "the write's session has ended, so its outcome is unknown");
      }
      return revisionsIn(answer);
    });
  }

  /**
   * @param {Txn} txn
   * @param {import("./abort.js").Scope} signal
   * @param {() => Promise<import("./answer.js").Answer>} write
   */
  _inTurn(txn, signal, write) {
    return this.limitIfLarge(txn, signal, () => this._turns.run(signal, write));
  }

  /**
   * @template T
   * @param {Txn} txn
   * @param {import("./abort.js").Scope} signal
   * @param {() => Promise<T>} write
   */
  limitIfLarge(txn, signal, write) {
    return txn.valueBytes > LARGE_WRITE_BYTES ? this._largeTurns.run(signal, write) : write();
  }

  /**
   * @param {Txn} txn
   * @param {import("./changes.js").Changes} session
   * @param {import("./abort.js").Scope} signal
   */
  _sendAndGiveBack(txn, session, signal) {
    const { _cell: cell, _pool: pool } = this._client;
    // Retry beyond the lease's deadline: a session often survives an outage, with its response.
    return scoped(
      [signal], (limited) => session.commit(txn.body(), limited), cell.within(OPEN_WITHIN_MS),
    ).finally(() => {
      if (session.lease.isAlive()) pool.keepIdle(session);
      else pool.discard(session);
    });
  }

  /** @param {import("./abort.js").Scope} signal */
  async _takeLiveSession(signal) {
    const pool = this._client._pool;
    for (;;) {
      const session = await pool.take(POOLED_TERMS, signal);
      if (session.lease.isAlive()) return session;
      pool.discard(session);
    }
  }
}

/**
 * The writes of a grant. They use its session, one at a time, so that the higher seq of the next
 * write or of the release keeps an abandoned write from taking effect later.
 */
class GuardedWriter {
  /** @param {import("./grant.js").Grant} grant */
  static of(grant) {
    grant._writer = grant._writer || new GuardedWriter(grant);
    return grant._writer;
  }

  /** @param {import("./grant.js").Grant} grant */
  constructor(grant) {
    this._grant = grant;
    this._turn = new AsyncSemaphore(1);
    this.ephemeral = new EphemeralKeys();
  }

  /**
   * Waits for the grant's earlier writes.
   * @param {Operations} operations
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<Revisions>}
   */
  commit(operations, signal) {
    const txn = new Txn(operations, this._grant._holds);
    const shared = PooledWriter.of(this._grant._client);
    return scoped([this._grant.signal, signal], (scope) => this._turn.run(scope,
      () => shared.limitIfLarge(txn, scope, () => this._send(txn, scope))));
  }

  /**
   * Takes its seq synchronously after the check of the grant. After a release, the session may
   * belong to another grant, whose request a higher seq would cancel.
   * @param {Txn} txn
   * @param {import("./abort.js").Scope} signal
   */
  async _send(txn, signal) {
    this._throwUnlessHeld();
    signal.throwIfAborted();
    const session = this._grant._session;
    const undo = this.ephemeral.noteSending(txn);
    const body = txn.body((key) => (this.ephemeral.has(key) ? session.lease.number : undefined));
    const answer = await session.commit(body, signal, this._newStallWarning());
    // After leaseNotFound, an earlier attempt may have taken effect.
    if (answer.succeeded) this.ephemeral.forget(txn.deletes);
    else if (!hasCode(answer.error, "leaseNotFound")) undo();
    // The response lists the session's locks, so a false guard has ended the grant by now.
    if (!answer.succeeded) this._throwUnlessHeld();
    return revisionsIn(answer);
  }

  /**
   * Returns a function that logs a write's first failure after OPEN_WITHIN_MS. While the cell's
   * disks are nearly full, renewals succeed, so nothing else would report the blocked write.
   */
  _newStallWarning() {
    const { _client: { _cell: cell }, _holds: [{ lock }] } = this._grant;
    let warnAt = now() + OPEN_WITHIN_MS;
    return (/** @type {Error} */ error) => {
      if (now() < warnAt) return;
      warnAt = Infinity;
      cell.log.stalledWrite(lock, OPEN_WITHIN_MS, error);
    };
  }

  _throwUnlessHeld() {
    if (!this._grant.held) throw this._grant.signal.reason;
  }
}

module.exports = { GuardedWriter, PooledWriter };

// One connection to a node, which carries many requests.
"use strict";

const { BadAnswer, excerpt, isCellId, objectIn } = require("./answer.js");
const { now } = require("./clock.js");
const { SHORT_WAIT_MS, uploadMs } = require("./pace.js");
const { checkOrigin } = require("./refusal.js");
const { WebSocket } = require("./websocket.js");

const LONGEST_DIAL_MS = 30000;
const LONGEST_SILENCE_MS = 120000; // a node closes a stream that has been quiet for this long
const PING_IDLE_AFTER_MS = 20000;
// The cap on the adaptive part of a timeout. Without it, a holder that has seen one slow response
// would notice a hung node too late.
const MAX_PATIENCES = 3;
const FIRST_LINE = /^(\d+) (\d+)\n/;

/** Ranks the open streams, as docs/internals/http-clients.md defines. Lower is better. */
const Health = { GOOD: 0, DEGRADED: 1, SILENT: 2 };

/**
 * @typedef {"dialing" | "handshaking" | "serving" | "retiring" | "draining" | "closed"} Phase
 * @typedef {{line: string, body: string, bytes: number, waitMs: number}} Message It has no ID yet.
 *
 * @typedef {object} Attempt One copy of a request, on one stream.
 * @property {Stream} stream
 * @property {number} id
 * @property {number} sent
 * @property {Message} message
 * @property {number} expectedAt
 * @property {Receiver} receiver
 *
 * @typedef {object} Receiver
 * @property {(attempt: Attempt, status: number, text: string) => void} onResponse
 * @property {(attempt: Attempt, error: Error) => void} onLoss the attempt's stream has failed
 */

/** @param {string} text */
const notANode = (text) =>
  new BadAnswer(`the other side of the stream is not a node: ${excerpt(text)}`);

class Stream {
  /** @param {import("./address.js").Address} address is dialled with its current TLS files */
  constructor(address) {
    this.set = address.set;
    this.address = address;
    this.files = address.files;
    /** What the node has reported. Its `leader` is 0 if it knows none. */
    this.state = { cell: "", node: 0, leader: 0, ballot: 0, members: 0, retire: false };
    /** @type {Phase} */
    this.phase = "dialing";
    this.health = Health.GOOD;
    this.isStuck = false;
    this.dialedAt = now();
    this.retiredAt = Infinity;
    this.heardAt = -Infinity;
    /** The time of the latest usable response or change of state. */
    this.progressAt = -Infinity;
    /** When an attempt last failed, or it last became stuck. */
    this.failedAt = -Infinity;
    this._sentAt = -Infinity;
    /** @type {number | undefined} set while a ping is pending */
    this._pingedAt = undefined;
    this._responseMs = 0; // the latest response time, except those of long polls
    this._pingMs = 0; // the latest response time of a ping or the handshake
    this._stateText = "";
    /** @type {Map<number, Attempt>} */
    this._pending = new Map();
    this._lastId = 0;
    this._uploadMs = 0; // the sum over the pending attempts
    this.connection = this.set.cell.inBackground(() =>
      new WebSocket(address.target, this.files, this));
  }

  isDial() {
    return this.phase === "dialing" || this.phase === "handshaking";
  }

  takesRequests() {
    return this.phase === "serving" || this.phase === "retiring";
  }

  isGood() {
    return this.takesRequests() && this.health === Health.GOOD;
  }

  leads() {
    return this.state.leader !== 0 && this.state.leader === this.state.node;
  }

  /**
   * @param {number} at
   * @param {Message} message
   * @param {Receiver} receiver
   * @returns {Attempt}
   */
  send(at, message, receiver) {
    this._uploadMs += uploadMs(message.bytes);
    const [id, expectedAt] = [++this._lastId, at + message.waitMs + this._uploadMs];
    const attempt = { stream: this, id, sent: at, message, expectedAt, receiver };
    this._pending.set(id, attempt);
    this._write(at, `${id} ${message.line}\n${message.body}`);
    this.set.reviewBy(expectedAt + this.set.patienceMs / 2);
    return attempt;
  }

  /** @param {Attempt} attempt needs no response, but may still take effect */
  cancel(attempt) {
    this._write(now(), `${attempt.id} CANCEL\n`);
    this._forget(attempt);
  }

  /** @param {number} at */
  ping(at) {
    if (this._pingedAt !== undefined || this.isDial() || this.phase === "closed") return;
    this._pingedAt = at;
    this._write(at, "0 PING\n");
    this.connection.flush(); // the program may block the event loop for longer than the allowance
    this.set.reviewBy(at + this._pingAllowanceMs());
  }

  /**
   * Pings, and notices a stream that has timed out, or has become silent or stuck.
   * @param {number} at
   */
  checkTimes(at) {
    const { set } = this;
    if (this.phase === "closed") return;
    if ((this.isDial() && set.isDue(at, this.dialedAt + LONGEST_DIAL_MS)) ||
        (this.health === Health.SILENT && set.isDue(at, this.heardAt + LONGEST_SILENCE_MS))) {
      return this._fail(at, new Error("no response"));
    }
    if (this.isDial()) return;
    // A stuck stream gets no request that could clear it, but the client may need it later.
    if (this.isStuck && set.isDue(at, this.failedAt + MAX_PATIENCES * set.patienceMs) &&
        this._pending.size === 0) {
      this.isStuck = false;
    }
    const allowanceMs = this._allowanceMs();
    let expectedAt = Infinity;
    for (const each of this._pending.values()) expectedAt = Math.min(expectedAt, each.expectedAt);
    // In the second set, a response may be late only because it is large.
    if (!this.leads() && !this.isStuck && set !== set.cell.bulk &&
        set.isDue(at, Math.max(expectedAt, this.progressAt) + 2 * allowanceMs)) {
      [this.isStuck, this.failedAt] = [true, at];
    }
    if (this._pingedAt === undefined) {
      const latenessMs = Math.min(this.heardAt - expectedAt, MAX_PATIENCES * set.patienceMs);
      const lateAt = Math.max(expectedAt, this.heardAt) + Math.max(allowanceMs, latenessMs);
      if (!set.isDue(at, Math.min(lateAt, this._sentAt + PING_IDLE_AFTER_MS))) return;
      this.ping(at);
      if (at > expectedAt) { // errors name this node, even if it responds to pings
        set.explainAddresses(at);
        set.cell.outage.noteSilence(this.address.target);
      }
    } else if (this.health !== Health.SILENT &&
        set.isDue(at, this._pingedAt + this._pingAllowanceMs())) {
      this.health = Health.SILENT;
      for (const other of set.streams) other.ping(at); // a firewall may have dropped them all
    }
  }

  /**
   * Whether the node has only just lost its leader. The handshakes of a search would delay that
   * election, because all clients behind a load balancer would search at once.
   * @param {number} at
   */
  isElecting(at) {
    return this.takesRequests() && this.health !== Health.SILENT && this.state.leader === 0 &&
      !this.set.isDue(at, this.progressAt + 2 * this._allowanceMs());
  }

  /** Updates the health. Only arriving bytes end a silence. */
  rate() {
    if (this.health === Health.SILENT) return;
    const { cell, leader, ballot } = this.state;
    const isOutdated = this.set.streams.some(({ state }) => state.cell === cell &&
      state.leader !== 0 && (state.ballot - ballot || state.leader - leader) > 0);
    this.health = leader === 0 || this.isStuck || isOutdated ? Health.DEGRADED : Health.GOOD;
  }

  drain() {
    this.phase = "draining";
    if (this._pending.size === 0) this.close();
  }

  close() {
    this.phase = "closed";
    this.connection.close();
    this.set.streams = this.set.streams.filter((each) => each !== this);
  }

  /**
   * Takes the stream out of use, and fails its attempts. The caller must close or drain it.
   * @param {number} at
   * @param {Error} error
   */
  abort(at, error) {
    const [wasInUse, pending] = [this.phase !== "draining", this._pending];
    [this.phase, this._pending, this._uploadMs] = ["draining", new Map(), 0];
    if (wasInUse) this.address.noteFailure(at, error);
    // Unless the set is needy, the failure explains no caller's wait.
    if (wasInUse && this.set.isNeedy()) this.set.cell.noteFailure(this.address.target, error);
    for (const attempt of pending.values()) attempt.receiver.onLoss(attempt, error);
  }

  onConnected() {
    [this.phase, this.heardAt] = ["handshaking", now()];
    this.address.handshakes += 1;
    this.set.review();
  }

  onBytes() {
    if (this.isDial()) return;
    const at = this.heardAt = now();
    if (this._pingedAt !== undefined) this._responseMs = this._pingMs = at - this._pingedAt;
    this._pingedAt = undefined;
    // The allowance may have shrunk.
    if (this._pending.size > 0) this.set.reviewBy(at + this.set.patienceMs / 2);
    if (this.health !== Health.SILENT) return;
    this.health = Health.DEGRADED; // until it is rated, after the messages in these bytes
    this.set.reviewBy(at);
  }

  /** @param {string} text */
  onMessage(text) {
    const [line, id, status] = FIRST_LINE.exec(text) ?? [];
    if (!line) return this.onClosed(notANode(text));
    if (id === "0") return this._onState(text.slice(line.length));
    const attempt = this._pending.get(Number(id));
    if (!attempt) return;
    const { sent, message: { waitMs }, receiver } = attempt;
    if (waitMs <= SHORT_WAIT_MS) this._responseMs = Math.max(this.heardAt - sent - waitMs, 0);
    this._forget(attempt);
    receiver.onResponse(attempt, Number(status), text.slice(line.length));
  }

  /** @param {Error} error */
  onClosed(error) {
    this._fail(now(), checkOrigin(this.set.cell, error));
    this.set.review();
  }

  /** @param {string} text */
  _onState(text) {
    if (text === this._stateText) return;
    const [at, state] = [now(), objectIn(text)];
    if (!isCellId(state.cell)) return this.onClosed(notANode(text));
    [this.state, this._stateText, this.isStuck, this.progressAt] = [state, text, false, at];
    if (this.isDial()) {
      this.phase = "serving";
      this._responseMs = this._pingMs = at - this.heardAt;
      this.heardAt = this._sentAt = at;
      this.address.noteOpened(this);
    }
    this.set.review();
  }

  /**
   * Returns how late a response may be. That grows for a distant or busy node, because the pings of
   * many clients would otherwise keep a busy node busy.
   */
  _allowanceMs(responseMs = this._responseMs) {
    const { patienceMs } = this.set;
    return patienceMs / 2 + Math.min(2 * responseMs, MAX_PATIENCES * patienceMs);
  }

  /** Stays short if only requests are slow, which leaves a holder time for a slow copy. */
  _pingAllowanceMs() {
    return this._allowanceMs(Math.min(this._responseMs, this._pingMs));
  }

  /**
   * @param {number} at
   * @param {string} text
   */
  _write(at, text) {
    this._sentAt = at;
    this.connection.send(text);
  }

  /** @param {Attempt} attempt */
  _forget({ id, message }) {
    this._pending.delete(id);
    this._uploadMs -= uploadMs(message.bytes);
    if (this.phase === "draining") this.drain();
  }

  /**
   * @param {number} at
   * @param {Error} error
   */
  _fail(at, error) {
    this.abort(at, error);
    this.close();
  }
}

module.exports = { Health, LONGEST_DIAL_MS, Stream };

// Decides when a set of streams dials an address, by the table in docs/internals/http-clients.md.
"use strict";

const { jitter, pauseAfter } = require("./pace.js");
const { isRefusal } = require("./refusal.js");
const { Health, LONGEST_DIAL_MS, Stream } = require("./stream.js");

const LONGEST_PAUSE_MS = 8000;
// With an expired certificate, a node asks every stream to retire at once.
const REPLACE_EVERY_MS = 10000;
// Behind a load balancer, each of these dials may reach a hung node. Further quick ones would only
// add to the handshakes that delay a cell's recovery.
const QUICK_DIALS = 8;
// After so many streams that have reached no new node, an address isn't a load balancer.
const MAX_DUPLICATES = 3;

/**
 * @typedef {object} Demand What a set as a whole needs from its addresses.
 * @property {boolean} isNeedy it has a request, but no good stream
 * @property {boolean} hasMajority its streams reach most members, so one more node wouldn't help
 * @property {boolean} hasRenewal one of the needy requests is a renewal
 * @property {boolean} isElecting a node has just lost its leader, and will probably name the next
 */

class Address {
  /**
   * @param {import("./streams.js").Streams} set
   * @param {import("./endpoint.js").Target} target
   * @param {number} at
   */
  constructor(set, target, at) {
    this.set = set;
    this.target = target;
    this.order = 0;
    this.isDropped = false; // by DNS
    /** @type {object | undefined} the TLS files of the latest dial */
    this.files = undefined;
    /** @type {Error | undefined} cleared when a later stream opens */
    this.failure = undefined;
    this.failedAt = -Infinity;
    this.failures = 0; // since its last usable response
    this.handshakes = 0; // dials that have connected since the set's last usable response
    this._duplicates = 0; // since its last failure
    this._firstAt = at; // when it was new
    /** @type {"none" | "started" | "failed" | "cancelled"} its latest dial or stream */
    this._latest = "none";
    this._pauseFrom = at; // the latest dial or failure
    this._luck = 1; // the jitter of that pause, as a factor
  }

  currentFiles() {
    return this.target.endpoint.hasTls ? this.set.files : undefined;
  }

  state() {
    if (this._latest === "none" || this.files !== this.currentFiles()) return "new";
    const open = this._open();
    const responsive = open.filter(({ health }) => health !== Health.SILENT);
    const phases = new Set(responsive.map(({ phase }) => phase));
    if (phases.has("serving")) return phases.has("retiring") ? "replacing" : "served";
    if (phases.has("retiring")) return "retiring";
    if (open.length > 0) return "silent";
    return this._latest === "failed" && isRefusal(this.failure) ? "refused" : "down";
  }

  /** Returns the pending ones, oldest first. */
  dials() {
    return this.set.streams.filter((each) => each.address === this && each.isDial());
  }

  /**
   * @param {number} at
   * @param {Demand} needs
   */
  reviewDials(at, needs) {
    if (!this.target.endpoint.isResolved) return;
    if (this.state() === "new") { // first
      this._limitDials(0);
      [this._firstAt, this.failure] = [at, undefined];
      this.failures = this.handshakes = this._duplicates = 0;
      this._dial(at);
    }
    const { limit, pauseMs } = this._dialRule(needs);
    this._limitDials(limit);
    const dials = this.dials();
    if (limit === 1 && dials.length === 1) return;
    if (!this.set.isDue(at, this._pauseFrom + pauseMs)) return;
    if (dials.length === limit) dials[1].close(); // the oldest may only be slow
    this._dial(at);
    this.set.reviewBy(at + this._dialRule(needs).pauseMs);
  }

  /**
   * True if the address's first dial is pending, and younger than the limit.
   * @param {number} at
   * @param {number} limitMs
   */
  isAwaited(at, limitMs) {
    return !this._open().some(({ files }) => files === this.currentFiles()) && !this.failure &&
      !this.set.isDue(at, this._firstAt + limitMs);
  }

  /**
   * Keeps one stream to each node behind the address.
   * @param {Stream} stream
   */
  noteOpened(stream) {
    this.failure = undefined;
    const { cell, node } = stream.state;
    const old = this._open()
      .find((each) => each !== stream && each.state.node === node && each.state.cell === cell);
    if (!old) return;
    if (old.health === Health.SILENT || old.phase === "retiring") return old.drain();
    this._duplicates += 1;
    stream.close();
  }

  /**
   * @param {number} at
   * @param {Error} error
   */
  noteFailure(at, error) {
    if (!isRefusal(this.failure) && isRefusal(error) && this.state() === "retiring") {
      this.set.cell.log.irreplaceable(this.target.endpoint.name, error);
    }
    [this._latest, this._pauseFrom, this._luck] = ["failed", at, jitter(1)];
    [this.failure, this.failedAt, this._duplicates] = [error, at, 0];
    this.failures += 1;
  }

  /**
   * Returns how many dials may be pending, and the pause before the next one.
   * @param {Demand} needs
   */
  _dialRule({ isNeedy, hasMajority, hasRenewal, isElecting }) {
    const state = this.state();
    const hasNoStream = state === "refused" || state === "down";
    const [slowMs, quickMs] = [LONGEST_PAUSE_MS * this._luck, this._quickPauseMs(hasRenewal)];
    if (state === "refused" && isNeedy && this.set.askedAt > this.failedAt) {
      return { limit: 1, pauseMs: 0 }; // recheck
    }
    if (isNeedy && !hasMajority && !isElecting) {
      return { limit: QUICK_DIALS, pauseMs: quickMs }; // search
    }
    if (isNeedy && (hasNoStream || state === "silent")) { // reconnect
      // A node responds to a connected dial as soon as to any other. After a cancelled one, pause
      // for longer, because a busy node is silent again and again.
      const limit = this._firstHandshake() ? 1 : QUICK_DIALS;
      return { limit, pauseMs: this._latest === "cancelled" ? slowMs : quickMs };
    }
    if (state === "replacing" && this._duplicates < QUICK_DIALS && this._latest !== "failed") {
      return { limit: QUICK_DIALS, pauseMs: quickMs }; // redial
    }
    if (state === "retiring" || state === "replacing") {
      return { limit: QUICK_DIALS, pauseMs: REPLACE_EVERY_MS }; // replace
    }
    if (hasNoStream) return { limit: 1, pauseMs: slowMs }; // restore
    if (!hasMajority && this._duplicates < MAX_DUPLICATES) {
      return { limit: 1, pauseMs: slowMs }; // spare
    }
    if (state === "silent") return { limit: 1, pauseMs: Infinity }; // await
    return { limit: 0, pauseMs: Infinity }; // rest
  }

  /** @param {boolean} hasRenewal */
  _quickPauseMs(hasRenewal) {
    const [hasFailed, { patienceMs }] = [this._latest === "failed", this.set];
    // A load balancer without a node accepts connections and closes them. A holder can't wait 8 s
    // for the cell's return.
    if (this.handshakes >= QUICK_DIALS && !(hasFailed && hasRenewal)) {
      return LONGEST_PAUSE_MS * this._luck;
    }
    return (hasFailed ? pauseAfter(this.failures, patienceMs) : patienceMs) * this._luck;
  }

  /** @param {number} limit only 0 and 1 cancel dials */
  _limitDials(limit) {
    if (limit > 1) return;
    const [dials, connected] = [this.dials(), this._firstHandshake()];
    if (limit === 0 && connected) this._latest = "cancelled";
    const kept = limit === 0 ? undefined : connected ?? dials[0];
    for (const each of dials) if (each !== kept) each.close();
  }

  /** @param {number} at */
  _dial(at) {
    [this._latest, this._pauseFrom, this._luck] = ["started", at, jitter(1)];
    this.files = this.currentFiles();
    this.set.add(new Stream(this));
    this.set.reviewBy(at + LONGEST_DIAL_MS);
  }

  _open() {
    return this.set.streams.filter((each) => each.address === this && each.takesRequests());
  }

  _firstHandshake() {
    return this.dials().find(({ phase }) => phase === "handshaking");
  }
}

module.exports = { Address, LONGEST_PAUSE_MS };

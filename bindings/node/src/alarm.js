// A timer that several deadlines share. It doesn't keep the process alive.
"use strict";

const { AsyncLocalStorage } = require("node:async_hooks");
const { clearTimeout: clearOfLoading, setTimeout: setOfLoading } = require("node:timers");
const { now } = require("./clock.js");

class Alarm {
  /** @param {() => void} ring runs in the current context */
  constructor(ring) {
    this._ring = ring;
    this._inBackground = AsyncLocalStorage.snapshot();
    this._at = Infinity;
    this._setTimeout = setTimeout;
    /** @type {(() => void)[]} */
    this._cancellers = [];
  }

  /** @param {number} time is ignored if the alarm will ring earlier */
  ringBy(time) {
    // Timers stop while the machine is suspended, so restart one that should have fired. -Infinity
    // marks it as restarted, because restarting it at every call could keep it from firing.
    const at = this._at < now() ? -Infinity : Math.min(time, this._at);
    if (at === Infinity || (at === this._at && this._setTimeout === setTimeout)) return;
    this.stop();
    [this._at, this._setTimeout] = [at, setTimeout];
    const wake = () => {
      this.stop();
      this._ring();
    };
    // Use both the current setTimeout and the one from when this module was loaded, because an
    // application's test may have replaced either with a fake that never fires.
    const kinds = new Map([[setTimeout, clearTimeout], [setOfLoading, clearOfLoading]]);
    for (const [set, clear] of kinds) {
      const timer = this._inBackground(() => set(wake, Math.max(at - now(), 0)));
      timer.unref();
      this._cancellers.push(() => clear(timer));
    }
  }

  stop() {
    this._at = Infinity;
    for (const cancel of this._cancellers.splice(0)) cancel();
  }
}

module.exports = { Alarm };

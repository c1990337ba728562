// A timer that several deadlines share. It doesn't keep the process alive.
"use strict";

const { setTimeout: setTimeoutOfLoading } = require("node:timers");
const { now } = require("./clock.js");
const { captureContext } = require("./context.js");

class Alarm {
  /** @param {() => void} ring runs in the current context */
  constructor(ring) {
    this._ring = ring;
    this._inBackground = captureContext();
    this._at = Infinity;
    this._setTimeout = setTimeout;
    this._wake = () => {};
  }

  /** @param {number} time is ignored if the alarm will ring earlier */
  ringBy(time) {
    if (time >= this._at && this._setTimeout === setTimeout) return;
    [this._at, this._setTimeout] = [Math.min(time, this._at), setTimeout];
    const wake = this._wake = () => {
      if (this._wake !== wake) return;
      this.stop();
      this._ring();
    };
    // Use both the current setTimeout and the one from when this module was loaded, because an
    // application's test may have replaced either with a fake that never fires.
    for (const set of new Set([setTimeout, setTimeoutOfLoading])) {
      this._inBackground(() => set(wake, Math.max(this._at - now(), 0)).unref());
    }
  }

  stop() {
    [this._at, this._wake] = [Infinity, () => {}];
  }
}

module.exports = { Alarm };

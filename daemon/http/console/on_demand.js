// Data that is fetched when the user asks for it, and not at each refresh of the page.

import { messageOf } from "./api.js";
import { element, text } from "./dom.js";

const RETRY_MS = { first: 1000, longest: 8000 };

export const incomplete = (...words) => element("p", { "data-key": "incomplete" },
  element("b", {}, "This list is incomplete."), " ", words);

/** `amount` has the `value` and `max` of the bar, if they are known. */
export const progress = (words, amount = {}) => element("p", { "data-key": "progress" },
  element("progress", { "aria-label": "Loading", ...amount }), ` ${words}…`);

/** A subclass defines isMissing(), and loadNext(), which sends one request with `this.read`. */
export class OnDemand {
  /** `onChange` is called after each request. */
  constructor(onChange) {
    this.onChange = onChange;
    this.read = null; // the function like get() that the last refresh used
    this.isBusy = false;
    this.failure = null; // { message, retryAt }
    this.retryMs = RETRY_MS.first;
  }

  /** Called at each refresh that has reached the cell. Retries after a failure. */
  poll(read) {
    this.read = read;
    if (this.failure === null || performance.now() >= this.failure.retryAt) this.load();
  }

  isLoading() {
    return this.failure === null && this.isMissing();
  }

  /** Sends one request at a time, until nothing is missing. */
  async load() {
    if (this.isBusy || this.read === null) return;
    this.isBusy = true;
    try {
      while (this.isMissing()) {
        await this.loadNext();
        this.failure = null;
        this.onChange();
      }
      Object.assign(this, { failure: null, retryMs: RETRY_MS.first });
    } catch (error) {
      this.onFailure(error);
      this.onChange();
    }
    this.isBusy = false;
  }

  onFailure(error) {
    this.failure = { message: messageOf(error), retryAt: performance.now() + this.retryMs };
    this.retryMs = Math.min(2 * this.retryMs, RETRY_MS.longest);
  }

  failureNote() {
    return this.failure !== null && incomplete("Loading failed: ", text(this.failure.message),
      element("span", { class: "quiet" }, " Retrying…"));
  }
}

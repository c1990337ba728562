// The locks or keys under a prefix, loaded page by page, and again only when the user asks.

import { Refusal } from "./api.js";
import { element } from "./dom.js";
import { OnDemand } from "./on_demand.js";
import { counted, duration } from "./words.js";

const ROWS_PER_PAGE = 1000;

export const LOCKS = { route: "locks", noun: "lock", nameOf: (lock) => lock.name, parameters: {} };
export const KEYS = { route: "keys", noun: "key", nameOf: ({ key }) => key,
  parameters: { keyValues: false } };

const covers = (list, { prefix, most }) =>
  list?.prefix === prefix && (!list.more || list.byName.size >= most);

export class Listing extends OnDemand {
  /** `kind` is LOCKS or KEYS. wanted() returns { prefix, most }, or null if nothing is needed. */
  constructor(kind, wanted, onChange) {
    super(onChange);
    this.kind = kind;
    this.wanted = wanted;
    // A list is { prefix, byName, last, more, isDenied, startedAt, staleMs }. `byName` is in the
    // cell's order, and `staleMs` is null unless a page was read without a leader.
    this.latest = null; // may still be loading
    this.shown = null; // the last one that finished loading
    this.cell = null;
  }

  poll(read, status) {
    if (status.leader && this.latest !== null && this.latest.staleMs !== null) this.latest = null;
    if (this.wanted() === null || status.cell !== this.cell) this.forget();
    this.cell = status.cell;
    super.poll(read);
  }

  forget() {
    Object.assign(this, { latest: null, shown: null, failure: null });
  }

  /** Loads the list from its first page. The old list stays until then. */
  reload() {
    Object.assign(this, { latest: null, failure: null });
    this.load();
  }

  isMissing() {
    const wanted = this.wanted();
    return wanted !== null && !covers(this.latest, wanted);
  }

  async loadNext() {
    const wanted = this.wanted();
    if (this.latest?.prefix !== wanted.prefix) {
      this.latest = { prefix: wanted.prefix, byName: new Map(), last: "", more: true,
        isDenied: false, startedAt: Date.now(), staleMs: null };
    }
    const list = this.latest;
    const limit = Math.min(ROWS_PER_PAGE, wanted.most - list.byName.size);
    this.append(list, await this.page({ prefix: list.prefix, after: list.last, limit }));
    // The user may have changed the search during the request.
    if (list === this.latest && covers(list, this.wanted() ?? wanted)) this.shown = list;
  }

  async page(range) {
    try {
      return await this.read(this.kind.route, { ...this.kind.parameters, ...range });
    } catch (error) {
      if (!(error instanceof Refusal) || error.detail.code !== "permissionDenied") throw error;
      return { items: [], more: false, isDenied: true };
    }
  }

  append(list, { items, more, ageMs, isDenied = false }) {
    for (const item of items) {
      list.last = this.kind.nameOf(item);
      list.byName.set(list.last, item);
    }
    Object.assign(list, { more, isDenied });
    if (ageMs !== undefined) list.staleMs = Math.max(list.staleMs ?? 0, ageMs);
  }

  onFailure(error) {
    this.latest = null; // its pages would be out of date by the end of an outage
    super.onFailure(error);
  }

  /** Says how old the list is. The button stays during a reload, so that it keeps the focus. */
  ageNote() {
    const loaded = ({ byName, startedAt, staleMs }) => `Loaded ${
      counted(byName.size, this.kind.noun)}, as of ${
      duration(Date.now() - startedAt + (staleMs ?? 0))} ago. `;
    return element("p", { class: "quiet", "data-key": "loaded" },
      element("span", {}, this.shown !== null && loaded(this.shown)),
      element("button", { "data-refresh": this.kind.route }, "Refresh"));
  }
}

// The locks that a list searches and sorts.
//
// A page polls only its first locks by name. If the cell has more, and the user searches or sorts,
// the catalog loads all of them once. That list isn't polled, so an idle console stays cheap.

import { isSilence } from "./api.js";
import { needsAllLocks, searchText } from "./choices.js";
import { element, quiet, text } from "./dom.js";
import { duration } from "./words.js";

const MOST_LOCKS = 50000;
const LOCKS_PER_PAGE = 1000;
// A user who returns to the console must not search an old list.
const REUSE_MS = 60000;

export const incomplete = (...words) => element("p", { "data-key": "incomplete" },
  element("b", {}, "This list is incomplete."), " ", words);

export class Catalog {
  /** `onChange` is called when a request has changed what the catalog shows. */
  constructor(prefix, onChange) {
    this.prefix = prefix;
    this.onChange = onChange;
    this.first = { items: [], more: false }; // the polled page
    this.all = null; // { items, more, loadedAt, staleMs }
    this.byPrefix = null; // { prefix, items, more }, if `all` is incomplete
    this.progress = null; // the number of locks so far, while `all` is being loaded
    this.isBusy = false;
    this.mustReload = false;
    this.failure = "";
  }

  /** Reads the first `limit` locks. Later requests also use `read`, a function like get(). */
  async poll(read, status, limit) {
    this.read = read;
    this.first = await read("locks", { prefix: this.prefix, limit });
    const node = status.nodes.find(({ id }) => id === (status.leader || status.answeredBy));
    this.cellCount = node?.locks ?? 0;
    if (!this.first.more) Object.assign(this, { all: null, byPrefix: null, failure: "" });
    if (!this.failure) this.fetchMissing();
  }

  onChoice() {
    if (this.isNeeded() && this.all && Date.now() - this.all.loadedAt > REUSE_MS) this.refresh();
    else this.fetchMissing();
  }

  refresh() {
    this.mustReload = true;
    this.fetchMissing();
  }

  isNeeded() {
    return this.first.more && needsAllLocks();
  }

  /** Whether locks() returns the list that was loaded once, and not the polled page. */
  isInUse() {
    return this.isNeeded() && this.all !== null;
  }

  /** Returns { items, more }. */
  locks() {
    if (!this.isInUse()) return this.first;
    if (!this.byPrefix) return this.all;
    const found = new Set(this.byPrefix.items.map(({ name }) => name));
    const others = this.all.items.filter(({ name }) => !found.has(name));
    return { items: [...others, ...this.byPrefix.items], more: true };
  }

  /** The prefix by which the cell must be searched as well, or null. */
  wantedPrefix() {
    const typed = searchText();
    if (!this.all.more || typed === "") return null;
    return typed.startsWith(this.prefix) ? typed : this.prefix + typed;
  }

  /** Sends one request at a time, until the catalog has what the current choices need. */
  async fetchMissing() {
    if (this.isBusy) return;
    Object.assign(this, { isBusy: true, failure: "" });
    try {
      while (this.isNeeded()) {
        if (this.all === null || this.mustReload) await this.loadAll();
        else if (this.wantedPrefix() !== (this.byPrefix?.prefix ?? null)) await this.loadByPrefix();
        else break;
        this.onChange();
      }
    } catch (error) {
      this.failure = isSilence(error) ? "The node didn't respond." : error.message;
      this.progress = null;
      this.onChange();
    }
    this.isBusy = false;
  }

  async loadAll() {
    const items = [];
    let page = { more: true };
    while (page.more && items.length < MOST_LOCKS) {
      this.progress = items.length;
      this.onChange();
      page = await this.read("locks", { prefix: this.prefix, after: items.at(-1)?.name ?? "",
        limit: Math.min(LOCKS_PER_PAGE, MOST_LOCKS - items.length) });
      items.push(...page.items);
    }
    this.all = { items, more: page.more, loadedAt: Date.now(), staleMs: page.ageMs ?? 0 };
    Object.assign(this, { byPrefix: null, progress: null, mustReload: false });
  }

  async loadByPrefix() {
    const prefix = this.wantedPrefix();
    this.byPrefix = prefix === null ? null
      : { prefix, ...await this.read("locks", { prefix, limit: LOCKS_PER_PAGE }) };
  }

  /** Says which locks the table covers, and how old they are. */
  notes() {
    const total = this.prefix === "" ? this.cellCount : 0;
    if (!this.isNeeded()) {
      return [total > 0 && quiet(`The cell has ${total} ${total === 1 ? "lock" : "locks"}.`),
        this.first.more && incomplete(`Only the first ${this.first.items.length} locks by name `
          + "are loaded. Search or sort to load the others.")];
    }
    if (this.progress !== null) {
      const max = Math.min(total, MOST_LOCKS); // 0: unknown
      return element("p", { "data-key": "progress" },
        element("progress", { "aria-label": "Loading", ...(max && { value: this.progress, max }) }),
        ` Loading the locks: ${this.progress}${max ? ` of ${max}` : ""}…`);
    }
    const loaded = ({ items, loadedAt, staleMs }) =>
      `Loaded ${items.length} locks, as of ${duration(Date.now() - loadedAt + staleMs)} ago. `;
    return [element("p", { class: "quiet", "data-key": "loaded" },
      element("span", {}, this.all !== null && loaded(this.all)),
      element("button", { "data-refresh": "locks" }, "Refresh")),
    this.failure ? incomplete("Loading failed: ", text(this.failure)) : this.boundNote()];
  }

  boundNote() {
    if (!this.all?.more) return false;
    const bound = `Only the first ${MOST_LOCKS} locks by name are loaded`;
    if (!this.byPrefix) return incomplete(bound, ". Search by prefix to see others.");
    const { prefix, items, more } = this.byPrefix;
    const which = more ? `the first ${items.length}` : "those";
    return incomplete(bound, `, and ${which} that begin with “`, text(prefix), "”.");
  }
}

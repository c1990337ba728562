// The locks that a list searches and sorts.
//
// A page polls only its first locks by name. If the cell has more, and the user searches or sorts,
// the catalog loads a copy of all of them. That copy isn't polled, so an idle console stays cheap.

import { needsAllLocks, searchPrefix } from "./choices.js";
import { nameText, quiet } from "./dom.js";
import { LOCKS, Listing } from "./listing.js";
import { isAfter } from "./names.js";
import { incomplete, progress } from "./on_demand.js";
import { counted } from "./words.js";

const MOST_LOCKS = 50000;
const MOST_BY_PREFIX = 1000;

export class Catalog {
  /** `onChange` is called when a request has changed what the catalog shows. */
  constructor(prefix, onChange) {
    this.prefix = prefix;
    this.first = { items: [], more: false }; // the polled page
    this.cellCount = 0;
    this.all = new Listing(LOCKS, () => (this.isNeeded() ? { prefix, most: MOST_LOCKS } : null),
      () => {
        this.byPrefix.load();
        onChange();
      });
    // If `all` is incomplete, the cell is also asked for the names that begin with the search text.
    this.byPrefix = new Listing(LOCKS, () => {
      const typed = this.isInUse() && this.all.shown.more ? searchPrefix(prefix) : null;
      return typed === null ? null : { prefix: typed, most: MOST_BY_PREFIX };
    }, onChange);
    this.listings = [this.all, this.byPrefix];
  }

  /** Reads the first `limit` locks. `polled` are other locks that the page has just read. */
  async poll(read, status, limit, polled = []) {
    this.first = await read("locks", { prefix: this.prefix, limit });
    const node = status.nodes.find(({ id }) => id === (status.leader || status.answeredBy));
    this.cellCount = node?.locks ?? 0;
    for (const listing of this.listings) {
      // Otherwise a lock would return to its former holder when its last waiter is granted.
      for (const lock of polled) {
        const copy = listing.shown?.byName.get(lock.name);
        if (copy && BigInt(copy.revision) < BigInt(lock.revision)) {
          listing.shown.byName.set(lock.name, lock);
        }
      }
      listing.poll(read, status);
    }
  }

  isNeeded() {
    return this.first.more && needsAllLocks();
  }

  /** Whether locks() includes the copy, and not only the polled page. */
  isInUse() {
    return this.isNeeded() && this.all.shown !== null;
  }

  isLoading() {
    return this.listings.some((listing) => listing.isLoading());
  }

  /**
   * Returns { items, more }. `polled` are the locks that the page shows in other tables. They
   * replace the catalog's versions, so that the page names only one holder for an exclusive lock.
   */
  locks(polled = []) {
    const items = [...this.first.items, ...(this.isInUse() ? this.copiedAfterFirst() : [])];
    const byName = new Map(items.map((lock) => [lock.name, lock]));
    for (const lock of polled) {
      if (this.isInUse() || byName.has(lock.name)) byName.set(lock.name, lock);
    }
    const { more } = this.isInUse() ? this.all.shown : this.first;
    return { items: [...byName.values()], more };
  }

  /** The copied locks that the polled page doesn't cover. */
  copiedAfterFirst() {
    const last = this.first.items.at(-1).name;
    return this.listings.flatMap(({ shown }) => {
      const locks = [...(shown?.byName.values() ?? [])];
      const start = locks.findIndex(({ name }) => isAfter(name, last));
      return start < 0 ? [] : locks.slice(start);
    });
  }

  /** Says which locks the table covers, and how old they are. */
  notes() {
    const total = this.prefix === "" ? this.cellCount : 0;
    if (!this.isNeeded()) {
      return [total > 0 && quiet(`The cell has ${counted(total, "lock")}.`),
        this.first.more && incomplete(`Only the first ${this.first.items.length} locks by name `
          + "are loaded. Search or sort to load the others.")];
    }
    const value = this.all.latest?.byName.size ?? 0;
    const max = Math.min(total, MOST_LOCKS); // 0: unknown
    return [this.all.ageNote(),
      this.all.isLoading()
        ? progress(`Loading the locks: ${value}${max ? ` of ${max}` : ""}`, max && { value, max })
        : this.all.failureNote() || this.byPrefix.failureNote() || this.boundNote()];
  }

  boundNote() {
    if (!this.all.shown?.more) return false;
    if (this.byPrefix.isLoading()) return progress("Searching the other locks by prefix");
    const bound = `Only the first ${MOST_LOCKS} locks by name are loaded`;
    if (this.byPrefix.wanted() === null) {
      return incomplete(bound, ". Search by prefix to see others.");
    }
    const { prefix, byName, more } = this.byPrefix.shown;
    const which = more ? `the first ${byName.size}` : "those";
    return incomplete(bound, `, and ${which} that begin with “`, nameText(prefix), "”.");
  }
}

// Fetches the newest events, and older ones from there, although the API only reads forwards.

import { Refusal } from "./api.js";

const EVENTS_PER_PAGE = 500;
const PAGES_PER_POLL = 6;
const FIRST_STRIDE = 256n;
// A page covers this many revisions only in the gap, of up to 2^61, that a restore leaves.
const GAP_STRIDE = 2n ** 20n;

/** The events of a range of revisions, which can grow at both ends. */
export class EventRange {
  /** `source` is { name, isWanted }. Without a name, the range has the events of the whole cell. */
  constructor(source, revision) {
    this.source = source;
    this.items = []; // oldest first
    this.from = revision; // exclusive
    this.upto = revision;
    this.prunedThrough = 0n;
    this.stride = FIRST_STRIDE;
    this.shortUpto = 0n; // the end of the last page that didn't reach `from`
  }

  /** Whether the range begins where the cell's history does. */
  isAtBeginning() {
    return this.from <= this.prunedThrough;
  }

  /** Fetches one page with `read`, a function like get(). Returns whether it has caught up. */
  async goForward(read) {
    const page = await this.page(read, this.upto);
    if (page === null) {
      Object.assign(this, { items: [], from: this.prunedThrough, upto: this.prunedThrough });
      return false;
    }
    this.items.push(...page.items.filter(this.source.isWanted));
    this.upto = BigInt(page.upto);
    return !page.more;
  }

  /** Fetches one page. The stride adapts to how many revisions a page covers. */
  async goBack(read) {
    const left = this.from - this.prunedThrough;
    const stride = this.stride < left ? this.stride : left;
    const after = this.from - stride;
    const page = await this.page(read, after);
    if (page === null) return;
    if (BigInt(page.upto) < this.from) {
      this.shortUpto = BigInt(page.upto);
      this.stride = stride / 4n + 1n;
      return;
    }
    const isNew = (event) => BigInt(event.revision) <= this.from;
    this.items.unshift(...page.items.filter(isNew).filter(this.source.isWanted));
    this.from = after;
    this.stride = stride > GAP_STRIDE ? this.strideInGap() : stride * 4n;
  }

  /** Crosses most of the distance to the nearest revision that is known to precede the gap. */
  strideInGap() {
    const floor = this.shortUpto < this.from ? this.shortUpto : this.prunedThrough;
    return ((this.from - floor) * 255n) / 256n + 1n;
  }

  keepNewest(count) {
    if (this.items.length <= count) return;
    this.from = BigInt(this.items.at(-count - 1).revision);
    this.items = this.items.slice(-count);
  }

  copy() {
    return Object.assign(new EventRange(), this, { items: [...this.items] });
  }

  /** Returns null if the history no longer reaches back to `after`. */
  async page(read, after) {
    const { name } = this.source;
    try {
      return await read("events", { ...(name !== undefined && { name }), after,
        limit: EVENTS_PER_PAGE, waitMs: 0, keyValues: false });
    } catch (error) {
      if (!(error instanceof Refusal) || error.detail.code !== "compacted") throw error;
      this.prunedThrough = BigInt(error.detail.oldest) - 1n;
      return null;
    }
  }
}

/** The newest `count` events, at a bounded cost for each refresh. */
export class RecentEvents {
  constructor({ name, isWanted = () => true }, count) {
    this.source = { name, isWanted };
    this.count = count;
    this.cell = null;
    this.range = null;
  }

  get items() {
    return this.range.items;
  }

  async poll(read, status) {
    const now = BigInt(status.revision);
    // A restored or newly bootstrapped cell has a different history.
    if (status.cell !== this.cell) this.range = new EventRange(this.source, now);
    this.cell = status.cell;
    // If there are too many new events to catch up, start again from the current revision.
    const isCurrent = now <= this.range.upto || await this.range.goForward(read);
    const range = isCurrent ? this.range : new EventRange(this.source, now);
    const wantsOlder = () => range.items.length < this.count && !range.isAtBeginning();
    for (let pages = 0; pages < PAGES_PER_POLL && wantsOlder(); pages++) await range.goBack(read);
    range.keepNewest(this.count);
    this.range = range;
  }
}

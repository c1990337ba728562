// The history of one lock or key: its newest events, and on request all that the cell keeps.

import { ROWS_PER_CLICK, choices, toggle } from "./choices.js";
import { element, quiet } from "./dom.js";
import { EventRange, RecentEvents } from "./events.js";
import { OnDemand, incomplete, progress } from "./on_demand.js";

const FOLDED_ROWS = 12;
// More than FOLDED_ROWS, for the timeline, and to know whether there are older events.
const RECENT_EVENTS = 40;
// An unfolded list drops no row, so that of a busy lock would grow without bound.
const MOST_NEW_EVENTS = 1000;

const isUnfolded = () => choices.moreEvents > 0;

export class History extends OnDemand {
  /** `source` is as for RecentEvents. */
  constructor(source, onChange) {
    super(onChange);
    this.recent = new RecentEvents(source, RECENT_EVENTS);
    this.unfolded = null; // an EventRange
  }

  async poll(read, status) {
    if (status.cell !== this.recent.cell) this.unfolded = null;
    await this.recent.poll(read, status);
    super.poll(read);
    if (this.unfolded?.upto < this.recent.range.upto && this.isFollowing()) {
      await this.unfolded.goForward(read);
    }
  }

  load() {
    const { range, source } = this.recent;
    if (!isUnfolded()) {
      this.unfolded = null;
    } else if (this.unfolded === null && range !== null) {
      this.unfolded = choices.until >= range.from ? range.copy()
        : new EventRange(source, choices.until);
    }
    return super.load();
  }

  /** How many of the unfolded events had happened when the user last asked for older ones. */
  countUntilClick() {
    const { until } = choices;
    return this.unfolded.items.findLastIndex(({ revision }) => BigInt(revision) <= until) + 1;
  }

  isFollowing() {
    return this.unfolded.items.length - this.countUntilClick() < MOST_NEW_EVENTS;
  }

  /** How many events are loaded beyond the oldest one that is shown. */
  surplus() {
    const loaded = this.unfolded === null ? this.recent.items.length : this.countUntilClick();
    return loaded - FOLDED_ROWS - choices.moreEvents;
  }

  isMissing() {
    return this.unfolded !== null && this.surplus() <= 0 && !this.unfolded.isAtBeginning();
  }

  loadNext() {
    return this.unfolded.goBack(this.read);
  }

  /** tableOf(events) builds the table. */
  content(tableOf) {
    const range = this.unfolded ?? this.recent.range;
    const events = range.items.slice(Math.max(0, this.surplus()));
    const isComplete = this.surplus() <= 0 && range.isAtBeginning();
    const older = { moreEvents: Math.max(0, events.length - FOLDED_ROWS) + ROWS_PER_CLICK,
      until: range.upto };
    return [
      this.unfolded !== null && !this.isFollowing()
        && incomplete("It has stopped following new events."),
      (events.length > 0 || isComplete) && tableOf(events),
      this.failureNote()
        || (this.surplus() <= 0 && !isComplete && progress("Loading older events")),
      isComplete && events.length > 0 && quiet("The cell keeps no older events of this name."),
      (this.surplus() > 0 || isUnfolded()) && element("p", { "data-key": "rows" },
        element("span", {},
          !isComplete && [toggle(`Show up to ${ROWS_PER_CLICK} older events`, older), " "]),
        isUnfolded()
          && toggle(`Show only the newest ${FOLDED_ROWS}`, { moreEvents: 0, until: 0 }))];
  }
}

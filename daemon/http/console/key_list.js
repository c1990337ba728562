// The keys that begin with the search text. Their values are never fetched.

import { ROWS_PER_CLICK, choices, searchPrefix, searchText, toggle } from "./choices.js";
import { element, keyLink, nameText, none, quiet, section, table, text } from "./dom.js";
import { KEYS, Listing } from "./listing.js";
import { progress } from "./on_demand.js";
import { lockctl } from "./words.js";

const FOLDED_ROWS = 100;

const rowsWanted = () => FOLDED_ROWS + choices.moreKeys;

export class KeyList extends Listing {
  /** Searches within the prefix `scope`. With `listsAll`, an empty search finds every key. */
  constructor(scope, listsAll, onChange) {
    super(KEYS, () => {
      const prefix = listsAll && searchText() === "" ? scope : searchPrefix(scope);
      return prefix === null ? null : { prefix, most: rowsWanted() };
    }, onChange);
  }

  /** While the user types, these come from the list of an earlier prefix. */
  matches() {
    const prefix = this.wanted()?.prefix;
    if (prefix === undefined || this.shown === null) return [];
    return [...this.shown.byName.values()].filter(({ key }) => key.startsWith(prefix));
  }

  /** Whether the list is known to be empty. */
  hasNone() {
    return !this.isMissing() && this.matches().length === 0;
  }

  emptyNote(prefix) {
    if (this.shown.isDenied) {
      return quiet("You may not read any keys",
        prefix !== "" && [" that begin with “", nameText(prefix), "”"], ".");
    }
    return prefix === "" ? none()
      : quiet("No key that you may see begins with “", nameText(prefix), "”.");
  }

  rows(keys) {
    const shown = keys.slice(0, rowsWanted());
    const hasMore = this.shown.more || keys.length > shown.length;
    const moreKeys = choices.moreKeys + ROWS_PER_CLICK;
    return [table(["Key", "Lease", "Revision", "Version"],
      shown.map(({ key, lease, revision, version }) => (
        [keyLink(key), lease ?? "none (permanent)", revision, `${version}`])),
      shown.map(({ key }) => key)),
    (hasMore || shown.length > FOLDED_ROWS) && element("p", { class: "quiet", "data-key": "rows" },
      element("span", {}, hasMore && `These are the first ${shown.length}. `),
      hasMore ? toggle(`Show up to ${ROWS_PER_CLICK} more`, { moreKeys })
        : toggle(`Show only ${FOLDED_ROWS}`, { moreKeys: 0 }))];
  }

  section() {
    if (this.wanted() === null) {
      return section("Keys", "lockctl key ls",
        quiet("No key can begin with “", text(searchText()), "”."));
    }
    const { prefix } = this.wanted();
    const keys = this.matches();
    return section("Keys", lockctl("key ls", prefix), this.ageNote(),
      this.isLoading() ? progress("Loading the keys") : this.failureNote(),
      keys.length > 0 && this.rows(keys), this.hasNone() && this.emptyNote(prefix));
  }
}

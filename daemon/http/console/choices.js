// The user's search, sort order and unfolded lists. The URL keeps them, for Back, reload and links.

import { element } from "./dom.js";
import { canBeginName, unescaped } from "./names.js";

// After this pause, the next keystroke or sort loads the lists again.
const SEARCH_PAUSE_MS = 5000;
const SORT_PAUSE_MS = 60000;
export const ROWS_PER_CLICK = 1000;

const query = new URLSearchParams(location.search);
const number = (name) => (/^\d{1,19}$/.test(query.get(name)) ? query.get(name) : "0");

export const choices = {
  get filter() { return query.get("filter") ?? ""; },
  /** The key of a column, preceded by "-" for descending order. */
  get sort() { return query.get("sort") ?? "name"; },
  // How many rows the user has added to each list.
  get moreLocks() { return Number(number("moreLocks")); },
  get moreKeys() { return Number(number("moreKeys")); },
  get moreEvents() { return Number(number("moreEvents")); },
  /** The revision from which `moreEvents` counts back, so that new events displace no row. */
  get until() { return BigInt(number("until")); },
};

export const searchText = () => choices.filter.trim();
/** Whether the first locks by name, which a page polls, are not enough for the user's choices. */
export const needsAllLocks = () => searchText() !== "" || choices.sort !== "name";

/** The search text as a prefix within `scope`. Null without a search, or if no name can match. */
export function searchPrefix(scope) {
  const typed = unescaped(searchText());
  const prefix = typed.startsWith(scope) ? typed : scope + typed;
  return typed !== "" && canBeginName(prefix) ? prefix : null;
}

/** The address of the list of all locks, in the current order. */
export const allLocksAddress = (filter = choices.filter) =>
  `?${new URLSearchParams({ prefix: "", filter, sort: choices.sort })}`;

/** A button that folds or unfolds a list, by making the `changes` to the choices. */
export const toggle = (label, changes) =>
  element("button", { "data-toggle": new URLSearchParams(changes) }, label);

function choose(changes) {
  for (const [name, value] of new URLSearchParams(changes)) query.set(name, value);
}

/** Whether the user has typed on or deleted from the end, rather than begun another search. */
const isEdit = (before, after) =>
  before !== "" && (after.startsWith(before) || before.startsWith(after));

/**
 * Calls `onChange` after each choice, with what becomes of the lists that are loaded already:
 * "keep", "reload", or "discard", which also stops showing them during the reload.
 */
export function watchChoices(onChange) {
  let chosenAt = Date.now();
  const changed = (lists) => {
    chosenAt = Date.now();
    onChange(lists);
    history.replaceState(null, "", `?${query}`);
  };
  const reloadAfter = (pauseMs) => (Date.now() - chosenAt > pauseMs ? "reload" : "keep");
  const input = document.querySelector("input[name=filter]");
  input.value = choices.filter;
  input.addEventListener("input", () => {
    const before = searchText();
    choose({ filter: input.value });
    changed(isEdit(before, searchText()) ? reloadAfter(SEARCH_PAUSE_MS) : "discard");
  });
  input.form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (query.has("lock") || query.has("key")) return location.assign(allLocksAddress());
    document.querySelector('[data-key="Held locks"], [data-key="Keys"]')
      ?.querySelector("h2").scrollIntoView({ block: "nearest" });
    return changed("reload");
  });
  // The listener is on the container, because update() doesn't copy listeners.
  document.querySelector("main").addEventListener("click", ({ target: { dataset } }) => {
    if (dataset.refresh) {
      changed("reload");
    } else if (dataset.sort) {
      const hadAllLocks = needsAllLocks();
      choose({ sort: dataset.sort });
      changed(hadAllLocks ? reloadAfter(SORT_PAUSE_MS) : "discard");
    } else if (dataset.toggle) {
      choose(dataset.toggle);
      changed("keep");
    }
  });
}

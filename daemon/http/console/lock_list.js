// Tables of locks. The page filters and sorts the rows that it has loaded, without more requests.

import { element, lockLink, none, quiet, table, text } from "./dom.js";
import { duration, isElection, who } from "./words.js";

const query = new URLSearchParams(location.search);
// The user's choices. `sort` is a key of COLUMNS, preceded by "-" for descending order.
const choices = { filter: query.get("filter") ?? "", sort: query.get("sort") ?? "name",
  showsAll: false };

const collator = new Intl.Collator(undefined, { numeric: true });
const byText = (valueOf) => ({ compare: (a, b) => collator.compare(valueOf(a), valueOf(b)) });
const byNumber = (valueOf) => ({ compare: (a, b) => valueOf(a) - valueOf(b), isNumeric: true });

const COLUMNS = [
  { key: "name", head: "Lock", ...byText(({ lock }) => lock.name) },
  { key: "waiters", head: "Waiters", ...byNumber(({ blocked }) => blocked) },
  { key: "wait", head: "Longest wait", ...byNumber(({ longestWaitMs }) => longestWaitMs) },
  { key: "holder", head: "Holder", ...byText(({ holder }) => (holder ? who(holder) : "")) },
  { key: "held", head: "Held for", ...byNumber(({ holder }) => holder?.ageMs ?? 0) },
  { key: "reason", head: "Reason", ...byText(({ holder }) => holder?.owner.reason ?? "") },
];

/** Whether the lock's waiters are standbys. Without a leader, they are blocked like any waiter. */
export const hasLeader = (lock) => isElection(lock) && lock.holders.some(({ kept }) => !kept);

/** Returns a row for each lock that matches the filter, with the holder that matches, if any. */
function matchingRows(locks) {
  const wanted = choices.filter.trim().toLowerCase();
  const matches = (words) => words.toLowerCase().includes(wanted);
  return locks.flatMap((lock) => {
    const holder = matches(lock.name) ? lock.holders[0] : lock.holders.find((h) => matches(who(h)));
    if (!holder && !matches(lock.name)) return [];
    const blocked = hasLeader(lock) ? 0 : lock.waiterCount;
    const longestWaitMs = blocked && Math.max(0, ...lock.waiters.map((waiter) => waiter.ageMs));
    return [{ lock, holder, blocked, longestWaitMs }];
  });
}

function holderCells({ lock, holder }) {
  if (!holder) return ["-", "-", ""];
  return [[text(who(holder)), holder.kept === true && " (minimum hold)",
    lock.holderCount > 1 && ` and ${lock.holderCount - 1} more`],
  duration(holder.ageMs), text(holder.owner.reason)];
}

function lockCells(row) {
  const { lock, blocked, longestWaitMs } = row;
  const standbys = lock.waiterCount - blocked;
  return [[lockLink(lock.name), lock.capacity > 0 && ` (capacity ${lock.capacity})`,
    isElection(lock) && " (election)"],
  standbys > 0 ? `${standbys} ${standbys === 1 ? "standby" : "standbys"}` : `${blocked}`,
  blocked > 0 ? duration(longestWaitMs) : "-", ...holderCells(row)];
}

/** `more` says that the cell has further locks, so that an empty table proves nothing. */
function rowTable(heads, rows, cellsOf, more) {
  if (rows.length > 0) return table(heads, rows.map(cellsOf), rows.map(({ lock }) => lock.name));
  const filter = choices.filter.trim();
  if (filter === "") return more ? quiet("There are none among those loaded.") : none();
  return quiet("No name or holder ", more && "among those loaded ",
    "contains “", text(filter), "”.");
}

export const waitTable = (locks, more) =>
  rowTable(COLUMNS.map(({ head }) => head), matchingRows(locks), lockCells, more);

export const electionTable = (elections, more) => rowTable(
  ["Election", "Standbys", "Leader", "Leading for", "Reason"], matchingRows(elections),
  (row) => [lockLink(row.lock.name), `${row.lock.waiterCount}`, ...holderCells(row)], more);

function sortOrder() {
  const column = COLUMNS.find(({ key }) => key === choices.sort.replace(/^-/, "")) ?? COLUMNS[0];
  return { column, isDescending: choices.sort.startsWith("-") };
}

/** The first click on a numeric column puts the largest values first. */
function sortButton(column) {
  const order = sortOrder();
  const isSorted = order.column === column;
  const next = (isSorted ? !order.isDescending : column.isNumeric) ? `-${column.key}` : column.key;
  const direction = order.isDescending ? "descending" : "ascending";
  return element("th", isSorted ? { "aria-sort": direction } : {},
    element("button", { "data-sort": next }, column.head));
}

/** Shows `most` rows, and the other loaded ones on request. */
export function sortableTable(locks, more, most) {
  const { column, isDescending } = sortOrder();
  const rows = matchingRows(locks).sort((a, b) => (isDescending ? -1 : 1) * column.compare(a, b));
  const shown = choices.showsAll ? rows : rows.slice(0, most);
  return [rowTable(COLUMNS.map(sortButton), shown, lockCells, more),
    rows.length > most && element("p", { class: "quiet", "data-key": "rows" },
      element("span", {}, !choices.showsAll && `These are the first ${most}. `),
      element("button", { "data-toggle": "rows" },
        choices.showsAll ? `Show only ${most}` : `Show ${rows.length - most} more`))];
}

/** The address of the list of all locks, in the current order. */
export const allLocksAddress = (filter = choices.filter) =>
  `?${new URLSearchParams({ prefix: "", filter, sort: choices.sort })}`;

/** Calls `draw` when the user filters or sorts. The URL keeps both, for reloads and links. */
export function watchChoices(draw) {
  const choose = (name, value) => {
    choices[name] = value;
    draw();
    query.set(name, value);
    history.replaceState(null, "", `?${query}`);
  };
  const input = document.querySelector("input[name=filter]");
  input.value = choices.filter;
  input.addEventListener("input", () => choose("filter", input.value));
  // The listener is on the container, because update() doesn't copy listeners.
  document.querySelector("main").addEventListener("click", ({ target: { dataset } }) => {
    if (dataset.sort) choose("sort", dataset.sort);
    if (dataset.toggle) {
      choices.showsAll = !choices.showsAll;
      draw();
    }
  });
}

// Tables of locks, filtered and sorted as the user has chosen.

import { choices, searchText } from "./choices.js";
import { element, lockLink, none, quiet, table, text } from "./dom.js";
import { duration, electionValue, isElection, visible, who } from "./words.js";

const ROWS_PER_CLICK = 1000;
const VALUE_LETTERS = 80;

const collator = new Intl.Collator(undefined, { numeric: true });
const byText = (valueOf) => ({ compare: (a, b) => collator.compare(valueOf(a), valueOf(b)) });
const byNumber = (valueOf) => ({ compare: (a, b) => valueOf(a) - valueOf(b), isNumeric: true });

// The pages of a long list are read at different times, so their ages can't be compared.
const byAge = (sinceOf) => byNumber((row) => -Number(sinceOf(row) ?? Number.MAX_SAFE_INTEGER));

const COLUMNS = [
  { key: "name", head: "Lock", ...byText(({ lock }) => lock.name) },
  { key: "waiters", head: "Waiters", ...byNumber(({ blocked }) => blocked) },
  { key: "wait", head: "Longest wait", ...byAge(({ oldestWaiter }) => oldestWaiter?.waitingSince) },
  { key: "holder", head: "Holder", ...byText(({ holder }) => (holder ? who(holder) : "")) },
  { key: "held", head: "Held for", ...byAge(({ holder }) => holder?.acquiredAt) },
  { key: "reason", head: "Reason", ...byText(({ holder }) => holder?.owner.reason ?? "") },
];

/** Whether the lock's waiters are standbys. Without a leader, they are blocked like any waiter. */
export const hasLeader = (lock) => isElection(lock) && lock.holders.some(({ kept }) => !kept);

// A conversion waits at the front of the queue, so the first waiter need not be the oldest.
const oldest = (waiters) => waiters.reduce((a, b) => (b.ageMs > a.ageMs ? b : a), waiters[0]);

/** Returns a row for each lock that matches the filter, with the holder that matches, if any. */
function matchingRows(locks) {
  const wanted = visible(searchText()).toLowerCase();
  const matches = (words) => visible(words).toLowerCase().includes(wanted);
  return locks.flatMap((lock) => {
    const holder = matches(lock.name) ? lock.holders[0] : lock.holders.find((h) => matches(who(h)));
    if (!holder && !matches(lock.name)) return [];
    const blocked = hasLeader(lock) ? 0 : lock.waiterCount;
    return [{ lock, holder, blocked, oldestWaiter: blocked > 0 ? oldest(lock.waiters) : null }];
  });
}

function holderCells({ lock, holder }) {
  if (!holder) return ["-", "-", ""];
  return [[text(who(holder)), holder.kept === true && " (minimum hold)",
    lock.holderCount > 1 && ` and ${lock.holderCount - 1} more`],
  duration(holder.ageMs), text(holder.owner.reason)];
}

function lockCells(row) {
  const { lock, blocked, oldestWaiter } = row;
  const standbys = lock.waiterCount - blocked;
  return [[lockLink(lock.name), lock.capacity > 0 && ` (capacity ${lock.capacity})`,
    isElection(lock) && " (election)"],
  standbys > 0 ? `${standbys} ${standbys === 1 ? "standby" : "standbys"}` : `${blocked}`,
  oldestWaiter ? duration(oldestWaiter.ageMs) : "-", ...holderCells(row)];
}

/** `more` says that the cell has further locks, so that an empty table proves nothing. */
function rowTable(heads, rows, cellsOf, more) {
  if (rows.length > 0) return table(heads, rows.map(cellsOf), rows.map(({ lock }) => lock.name));
  const filter = searchText();
  if (filter === "") return more ? quiet("There are none among those loaded.") : none();
  return quiet("No name or holder ", more && "among those loaded ",
    "contains “", text(filter), "”.");
}

export const waitTable = (locks, more) =>
  rowTable(COLUMNS.map(({ head }) => head), matchingRows(locks), lockCells, more);

export const electionTable = (elections, more) => rowTable(
  ["Election", "Standbys", "Leader", "Leading for", "Reason", "Value"], matchingRows(elections),
  (row) => [lockLink(row.lock.name), `${row.lock.waiterCount}`, ...holderCells(row),
    text(electionValue(row.lock, VALUE_LETTERS))], more);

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

/** Shows `most` rows, and further ones on request. */
export function sortableTable(locks, more, most) {
  const { column, isDescending } = sortOrder();
  const rows = matchingRows(locks).sort((a, b) => (isDescending ? -1 : 1) * column.compare(a, b));
  const shown = rows.slice(0, most + choices.extraRows);
  const next = Math.min(rows.length - shown.length, ROWS_PER_CLICK);
  return [rowTable(COLUMNS.map(sortButton), shown, lockCells, more),
    rows.length > most && element("p", { class: "quiet", "data-key": "rows" },
      element("span", {}, next > 0 && `These are the first ${shown.length} of ${rows.length}. `),
      element("button", { "data-toggle": next > 0 ? choices.extraRows + next : 0 },
        next > 0 ? `Show ${next} more` : `Show only ${most}`))];
}

/** Returns up to `most` locks that have waiters and match the search, the longest wait first. */
export function longestWaits(locks, most) {
  const rows = matchingRows(locks.filter(({ waiters }) => waiters.length > 0));
  const since = ({ lock }) => Number(oldest(lock.waiters).waitingSince);
  const items = rows.sort((a, b) => since(a) - since(b)).slice(0, most).map(({ lock }) => lock);
  return { items, more: rows.length > most };
}

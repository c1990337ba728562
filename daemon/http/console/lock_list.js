// Tables of locks, filtered and sorted as the user has chosen.

import { ROWS_PER_CLICK, choices, searchText, toggle } from "./choices.js";
import { element, lockLink, table, text } from "./dom.js";
import { shownName } from "./names.js";
import { counted, duration, electionValue, isElection, visible, who } from "./words.js";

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

/** Returns a row for each lock that matches the search, with the holder that matches, if any. */
export function matchingRows(locks) {
  const wanted = visible(searchText()).toLowerCase();
  const matches = (words) => visible(words).toLowerCase().includes(wanted);
  const matchesCells = (holder) => matches(who(holder)) || matches(holder.owner.reason);
  return locks.flatMap((lock) => {
    const isNamed = matches(lock.name) || matches(shownName(lock.name));
    const holder = isNamed ? lock.holders[0]
      : lock.holders.find((one) => matchesCells(one) || matches(one.owner.program));
    if (!isNamed && !holder) return [];
    const blocked = hasLeader(lock) ? 0 : lock.waiterCount;
    return [{ lock, holder, blocked, oldestWaiter: blocked > 0 ? oldest(lock.waiters) : null,
      // The program has no column, so it is shown only if it explains the match.
      program: isNamed || matchesCells(holder) ? "" : holder.owner.program }];
  });
}

const detail = (label, words) =>
  words !== "" && element("div", {}, element("span", { class: "quiet" }, `${label} `), text(words));

function holderCells({ lock, holder, program }) {
  if (!holder) return ["-", "-", ""];
  return [[text(who(holder)), holder.kept === true && " (minimum hold)",
    lock.holderCount > 1 && ` and ${lock.holderCount - 1} more`, detail("program", program)],
  duration(holder.ageMs), text(holder.owner.reason)];
}

function lockCells(row) {
  const { lock, blocked, oldestWaiter } = row;
  const standbys = lock.waiterCount - blocked;
  const [holder, age, reason] = holderCells(row);
  return [[lockLink(lock.name), lock.capacity > 0 && ` (capacity ${lock.capacity})`,
    isElection(lock) && " (election)"],
  standbys > 0 ? counted(standbys, "standby") : `${blocked}`,
  oldestWaiter ? duration(oldestWaiter.ageMs) : "-", holder, age,
  [reason, isElection(lock) && detail("value", electionValue(lock, VALUE_LETTERS))]];
}

const rowTable = (heads, rows, cellsOf) =>
  table(heads, rows.map(cellsOf), rows.map(({ lock }) => lock.name));

export const waitTable = (rows) => rowTable(COLUMNS.map(({ head }) => head), rows, lockCells);

export const electionTable = (rows) => rowTable(
  ["Election", "Standbys", "Leader", "Leading for", "Reason", "Value"], rows,
  (row) => [lockLink(row.lock.name), `${row.lock.waiterCount}`, ...holderCells(row),
    text(electionValue(row.lock, VALUE_LETTERS))]);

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
export function sortableTable(unsorted, most) {
  const { column, isDescending } = sortOrder();
  const rows = [...unsorted].sort((a, b) => (isDescending ? -1 : 1) * column.compare(a, b));
  const shown = rows.slice(0, most + choices.moreLocks);
  const next = Math.min(rows.length - shown.length, ROWS_PER_CLICK);
  return [rowTable(COLUMNS.map(sortButton), shown, lockCells),
    rows.length > most && element("p", { class: "quiet", "data-key": "rows" },
      element("span", {}, next > 0 && `These are the first ${shown.length} of ${rows.length}. `),
      next > 0 ? toggle(`Show ${next} more`, { moreLocks: choices.moreLocks + ROWS_PER_CLICK })
        : toggle(`Show only ${most}`, { moreLocks: 0 }))];
}

/** Returns up to `most` locks that have waiters and match the search, the longest wait first. */
export function longestWaits(locks, most) {
  const rows = matchingRows(locks.filter(({ waiters }) => waiters.length > 0));
  const since = ({ lock }) => Number(oldest(lock.waiters).waitingSince);
  const items = rows.sort((a, b) => since(a) - since(b)).slice(0, most).map(({ lock }) => lock);
  return { items, more: rows.length > most };
}

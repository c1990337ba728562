// The overview page, and the lists of all locks and of all keys.

import { allLocksAddress, searchText } from "./choices.js";
import { element, lockLink, nameText, none, quiet, section, table, text } from "./dom.js";
import { eventTable } from "./event_table.js";
import { RecentEvents } from "./events.js";
import { nodes } from "./health.js";
import { electionTable, hasLeader, longestWaits, matchingRows, sortableTable, waitTable }
  from "./lock_list.js";
import { incomplete, progress } from "./on_demand.js";
import { duration, lockctl } from "./words.js";

// How many locks a page loads at each refresh, however many the cell has, and how many it shows.
const OVERVIEW = { loaded: 100, shown: 20 };
const LIST = { loaded: 500, shown: 100 };

const isSearching = () => searchText() !== "";
const links = (...children) => element("p", { "data-key": "all" }, children);
const allKeysLink = () => element("a", { href: "?keys=" }, "All keys");

function policyTables({ items }) {
  const used = (quota) => Object.entries(quota.limits).filter(([, limit]) => limit > 0)
    .map(([kind, limit]) => `${quota.used[kind]} of ${limit} ${kind}`).join(", ");
  const drains = items.filter((policy) => !policy.limits && "prefix" in policy);
  const quotas = items.filter((policy) => policy.limits);
  const capacities = items.filter((policy) => "capacity" in policy);
  return [
    drains.length > 0 && section("Drains", "lockctl drain --ls", table(
      ["Prefix", "Drained for", "By", "Reason"],
      drains.map((one) => [nameText(one.prefix), duration(one.ageMs), text(one.by),
        text(one.reason)]))),
    quotas.length > 0 && section("Quotas", "lockctl quota ls", table(
      ["Prefix or owner", "Used", "Reason"],
      quotas.map((one) => ["owner" in one ? text(`owner ${one.owner}`) : nameText(one.prefix),
        used(one), text(one.reason)]))),
    capacities.length > 0 && section("Capacities", "lockctl semaphore ls", table(
      ["Semaphore", "Capacity", "By", "Reason"],
      capacities.map((one) => [lockLink(one.name), `${one.capacity}`, text(one.by),
        text(one.reason)]))),
  ];
}

/** The polled list of waits is only a sample if it is long, so a search then uses the catalog. */
function waitsToShow(polled, locks, catalog) {
  if (!polled.more || !isSearching() || !catalog.isInUse()) return polled;
  const waits = longestWaits(locks.items, OVERVIEW.loaded);
  return { ...waits, more: waits.more || locks.more };
}

/** `more` says that the cell has further locks, so that an empty table proves nothing. */
const noRows = (more) => (more ? quiet("There are none among those loaded.") : none());

function waitSections(rows, more) {
  const elections = rows.filter(({ lock }) => hasLeader(lock));
  const blocked = rows.filter(({ lock }) => !hasLeader(lock));
  const note = () => more && incomplete(`At most ${OVERVIEW.loaded} locks and elections are shown, `
    + "the longest waits first. Search by name to see others.");
  return [
    (blocked.length > 0 || !isSearching()) && section("Locks with waiters", "lockctl waits",
      blocked.length > 0 ? waitTable(blocked) : noRows(more), note()),
    elections.length > 0 && section("Elections with standbys", "lockctl waits",
      electionTable(elections), note())];
}

/** Stands in for an empty table of locks. `hasFailed`: the whole search has found nothing. */
function noLocks(more, hasFailed) {
  if (!isSearching()) return noRows(more);
  const among = more && "among those loaded ";
  if (!hasFailed) return quiet("No lock ", among, "in this list matches.");
  return quiet("No name or holder ", among, "contains “", text(searchText()),
    "”. Nor does a holder's program or reason.");
}

/** Adds the keys that a search has found, so that the page begins with a section of results. */
function withKeys(lockSection, lockRows, keys) {
  if (!isSearching()) return lockSection;
  const sections = [lockSection, keys.section()];
  return lockRows.length === 0 && keys.matches().length > 0 ? sections.reverse() : sections;
}

function lockSections(polledWaits, catalog, keys) {
  const locks = catalog.locks(polledWaits.items);
  const waits = waitsToShow(polledWaits, locks, catalog);
  const awaited = matchingRows(waits.items);
  const held = matchingRows(locks.items.filter((lock) => lock.holderCount > 0));
  const hasFailed = awaited.length === 0 && keys.hasNone() && !catalog.isLoading();
  return [waitSections(awaited, waits.more),
    withKeys(section("Held locks", "lockctl ls", catalog.notes(),
      held.length > 0 ? sortableTable(held, OVERVIEW.shown) : noLocks(locks.more, hasFailed),
      links(element("a", { href: allLocksAddress() }, "All locks"), " · ", allKeysLink())),
    held, keys)];
}

/**
 * Like every page, returns a function that fetches the page's data. That in turn returns a function
 * that builds the sections, which is called again when the user filters or sorts.
 */
export function overviewPage(catalog, keys) {
  const events = new RecentEvents({}, 12);
  return async (read, status) => {
    const waits = await read("waits", { limit: OVERVIEW.loaded });
    await catalog.poll(read, status, OVERVIEW.loaded, waits.items);
    keys.poll(read, status);
    const policies = await read("policies");
    await events.poll(read, status);
    return () => [nodes(status), lockSections(waits, catalog, keys), policyTables(policies),
      section("Recent events", "lockctl history",
        events.items.length > 0 || events.range.isAtBeginning() ? eventTable(events.items)
          : progress("Looking for events that you may see"))];
  };
}

export function lockListPage(catalog, keys) {
  const { prefix } = catalog;
  return async (read, status) => {
    await catalog.poll(read, status, LIST.loaded);
    keys.poll(read, status);
    return () => {
      const { items, more } = catalog.locks();
      const rows = matchingRows(items);
      return withKeys(section(prefix ? ["Locks that begin with ", nameText(prefix)] : "All locks",
        lockctl("ls", prefix), catalog.notes(),
        rows.length > 0 ? sortableTable(rows, LIST.shown)
          : noLocks(more, keys.hasNone() && !catalog.isLoading()),
        prefix !== "" && links(element("a", { href: allLocksAddress(prefix) },
          "Look for “", nameText(prefix), "” in any part of a name or holder, and among keys"))),
      rows, keys);
    };
  };
}

export function keyListPage(keys) {
  return async (read, status) => {
    keys.poll(read, status);
    return () => [keys.section(),
      links(element("a", { href: allLocksAddress() },
        isSearching() ? "Search locks" : "All locks"))];
  };
}

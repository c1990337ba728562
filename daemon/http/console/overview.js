// The overview page and the list of all locks.

import { RecentEvents } from "./api.js";
import { incomplete } from "./catalog.js";
import { allLocksAddress, searchText } from "./choices.js";
import { element, lockLink, section, table, text } from "./dom.js";
import { nodes } from "./health.js";
import { electionTable, hasLeader, longestWaits, sortableTable, waitTable } from "./lock_list.js";
import { duration, lockctl, time, who } from "./words.js";

// How many locks a page loads at each refresh, however many the cell has, and how many it shows.
const OVERVIEW = { loaded: 100, shown: 20 };
const LIST = { loaded: 500, shown: 100 };
const NAMES_A_LOCK = new Set(
  ["grant", "release", "expire", "force", "queue", "cancel", "convert", "delay", "deadlock"]);

function policyTables({ items }) {
  const used = (quota) => Object.entries(quota.limits).filter(([, limit]) => limit > 0)
    .map(([kind, limit]) => `${quota.used[kind]} of ${limit} ${kind}`).join(", ");
  const drains = items.filter((policy) => !policy.limits && "prefix" in policy);
  const quotas = items.filter((policy) => policy.limits);
  const capacities = items.filter((policy) => "capacity" in policy);
  return [
    drains.length > 0 && section("Drains", "lockctl drain --ls", table(
      ["Prefix", "Drained for", "By", "Reason"],
      drains.map((one) => [text(one.prefix), duration(one.ageMs), text(one.by),
        text(one.reason)]))),
    quotas.length > 0 && section("Quotas", "lockctl quota ls", table(
      ["Prefix or owner", "Used", "Reason"],
      quotas.map((one) => [text("owner" in one ? `owner ${one.owner}` : one.prefix), used(one),
        text(one.reason)]))),
    capacities.length > 0 && section("Capacities", "lockctl semaphore ls", table(
      ["Semaphore", "Capacity", "By", "Reason"],
      capacities.map((one) => [lockLink(one.name), `${one.capacity}`, text(one.by),
        text(one.reason)]))),
  ];
}

export function eventTable(events) {
  const name = (event) => (NAMES_A_LOCK.has(event.type) ? lockLink(event.name) : text(event.name));
  const details = (event) => [
    event.waitedMs > 0 && `waited ${duration(event.waitedMs)}`,
    event.heldMs > 0 && `held ${duration(event.heldMs)}`,
    event.note,
  ].filter(Boolean).join(", ");
  return table(["Time", "Event", "Name", "Who", "Details"], [...events].reverse().map(
    (event) => [time(event.at), event.type, name(event), text(who(event)), text(details(event))]));
}

/** The polled list of waits is only a sample if it is long, so a search then uses the catalog. */
function waitsToShow(polled, catalog) {
  if (!polled.more || searchText() === "" || !catalog.isInUse()) return polled;
  const locks = catalog.locks();
  const waits = longestWaits(locks.items, OVERVIEW.loaded);
  return { ...waits, more: waits.more || locks.more };
}

function waitSections({ items, more }) {
  const elections = items.filter(hasLeader);
  const note = () => more && incomplete(`At most ${OVERVIEW.loaded} locks and elections are shown, `
    + "the longest waits first. Search by name to see others.");
  return [
    section("Locks with waiters", "lockctl waits",
      waitTable(items.filter((lock) => !hasLeader(lock)), more), note()),
    elections.length > 0 && section("Elections with standbys", "lockctl waits",
      electionTable(elections, more), note())];
}

function heldSection(catalog) {
  const { items, more } = catalog.locks();
  const held = items.filter((lock) => lock.holderCount > 0);
  return section("Held locks", "lockctl ls", catalog.notes(),
    sortableTable(held, more, OVERVIEW.shown),
    element("p", { "data-key": "all" }, element("a", { href: allLocksAddress() }, "All locks")));
}

/**
 * Like every page, returns a function that fetches the page's data. That in turn returns a function
 * that builds the sections, which is called again when the user filters or sorts.
 */
export function overviewPage(catalog) {
  const events = new RecentEvents({}, 12);
  return async (read, status) => {
    const waits = await read("waits", { limit: OVERVIEW.loaded });
    await catalog.poll(read, status, OVERVIEW.loaded);
    const policies = await read("policies");
    await events.look(read, status.revision);
    return () => [nodes(status), waitSections(waitsToShow(waits, catalog)), heldSection(catalog),
      policyTables(policies),
      section("Recent events", "lockctl history", eventTable(events.items))];
  };
}

export function listPage(catalog) {
  const { prefix } = catalog;
  return async (read, status) => {
    await catalog.poll(read, status, LIST.loaded);
    return () => {
      const { items, more } = catalog.locks();
      return section(prefix ? ["Locks that begin with ", text(prefix)] : "All locks",
        lockctl("ls", prefix), catalog.notes(), sortableTable(items, more, LIST.shown),
        prefix !== "" && element("p", { "data-key": "all" },
          element("a", { href: allLocksAddress(prefix) },
            "Look for “", text(prefix), "” in any part of a name or holder")));
    };
  };
}

// The overview page and the search results page.

import { RecentEvents } from "./api.js";
import { element, lockLink, section, table, text } from "./dom.js";
import { nodes } from "./health.js";
import { allLocksAddress, electionTable, hasLeader, sortableTable, waitTable }
  from "./lock_list.js";
import { duration, lockctl, time, who } from "./words.js";

// How many locks a page loads at each refresh, however many the cell has, and how many it shows.
const OVERVIEW = { loaded: 100, shown: 20 };
const SEARCH = { loaded: 500, shown: 100 };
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

const incomplete = (...words) => element("p", { "data-key": "incomplete" },
  element("b", {}, "This list is incomplete."), " ", words);

function waitSections({ items, more }) {
  const elections = items.filter(hasLeader);
  const note = () => more && incomplete(`Only the ${items.length} locks and elections with the `
    + "longest waits are loaded. Search by prefix to see others.");
  return [
    section("Locks with waiters", "lockctl waits",
      waitTable(items.filter((lock) => !hasLeader(lock)), more), note()),
    elections.length > 0 && section("Elections with standbys", "lockctl waits",
      electionTable(elections, more), note())];
}

const firstByName = ({ items, more }, advice) => more && incomplete(
  `Only the first ${items.length} locks by name are loaded, filtered and sorted. `, advice);

function heldSection(locks) {
  const held = locks.items.filter((lock) => lock.holderCount > 0);
  return section("Held locks", "lockctl ls", sortableTable(held, locks.more, OVERVIEW.shown),
    firstByName(locks, `The list of all locks loads up to ${SEARCH.loaded}.`),
    element("p", { "data-key": "all" }, element("a", { href: allLocksAddress() }, "All locks")));
}

/**
 * Like every page, returns a function that fetches the page's data. That in turn returns a function
 * that builds the sections, which is called again when the user filters or sorts.
 */
export function overviewPage() {
  const events = new RecentEvents({}, 12);
  return async (read, status) => {
    const waits = await read("waits", { limit: OVERVIEW.loaded });
    const locks = await read("locks", { limit: OVERVIEW.loaded });
    const policies = await read("policies");
    await events.look(read, status.revision);
    return () => [nodes(status), waitSections(waits), heldSection(locks), policyTables(policies),
      section("Recent events", "lockctl history", eventTable(events.items))];
  };
}

export function searchPage(prefix) {
  return async (read) => {
    const locks = await read("locks", { prefix, limit: SEARCH.loaded });
    return () => section(prefix ? ["Locks that begin with ", text(prefix)] : "All locks",
      lockctl("ls", prefix), sortableTable(locks.items, locks.more, SEARCH.shown),
      firstByName(locks, `Search by ${prefix ? "a longer " : ""}prefix to see others.`),
      prefix !== "" && element("p", { "data-key": "all" },
        element("a", { href: allLocksAddress(prefix) },
          "Look for “", text(prefix), "” in any part of a name or holder")));
  };
}

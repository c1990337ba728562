// The overview page and the search results page.

import { RecentEvents } from "./api.js";
import { lockLink, quiet, section, table, text } from "./dom.js";
import { nodes } from "./health.js";
import { duration, lockctl, time, who } from "./words.js";

const ROWS = 100;
const NAMES_A_LOCK = new Set(
  ["grant", "release", "expire", "force", "queue", "cancel", "convert", "delay", "deadlock"]);

function lockRow(lock) {
  const [holder] = lock.holders;
  const others = lock.holderCount > 1 ? ` and ${lock.holderCount - 1} more` : "";
  const longest = Math.max(0, ...lock.waiters.map((waiter) => waiter.ageMs));
  return [[lockLink(lock.name), lock.capacity > 0 && ` (capacity ${lock.capacity})`],
    `${lock.waiterCount}`, lock.waiterCount ? duration(longest) : "-",
    holder ? [text(who(holder)), others] : "-", holder ? duration(holder.ageMs) : "-",
    holder ? text(holder.owner.reason) : ""];
}

function lockTable({ items, more }) {
  return [table(["Lock", "Waiters", "Longest wait", "Holder", "Held for", "Reason"],
    items.map(lockRow)), more && quiet(`These are the first ${ROWS}. Search to see others.`)];
}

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

/** Like every page, returns a function that fetches the page's data and returns its sections. */
export function overviewPage() {
  const events = new RecentEvents({}, 12);
  return async (read, status) => {
    const waits = await read("waits", { limit: ROWS });
    const policies = await read("policies");
    await events.look(read, status.revision);
    return [nodes(status), section("Locks with waiters", "lockctl waits", lockTable(waits)),
      policyTables(policies),
      section("Recent events", "lockctl history", eventTable(events.items))];
  };
}

export function searchPage(prefix) {
  return async (read) => [section(prefix ? ["Locks that begin with ", text(prefix)] : "All locks",
    lockctl("ls", prefix), lockTable(await read("locks", { prefix, limit: ROWS })))];
}

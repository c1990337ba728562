// Tables of events, with the details that `lockctl history` prints.

import { keyLink, lockLink, nameText, table, text } from "./dom.js";
import { duration, electionValue, time, who } from "./words.js";

const VALUE_LETTERS = 80;
const NAMES_A_LOCK = new Set(["grant", "release", "expire", "force", "queue", "cancel", "convert",
  "value", "delay", "deadlock"]);

export const isKeyEvent = ({ type }) => type === "put" || type === "delete";
export const tokenOf = ({ token }) => (token === "0" ? "" : token);

/** The event's cause, unless its type or its time waited says the same. */
export function causeOf({ type, cause, waitedMs }) {
  const isImplied = [type, `${type}d`].includes(cause) || (cause === "waited" && waitedMs > 0);
  return isImplied ? "" : cause;
}

function nameOf(event) {
  if (isKeyEvent(event)) return keyLink(event.name);
  return NAMES_A_LOCK.has(event.type) ? lockLink(event.name) : nameText(event.name);
}

function detailsOf(event) {
  const value = isKeyEvent(event) ? "" : electionValue(event, VALUE_LETTERS);
  return [
    event.permits > 1 && `${event.permits} permits`,
    event.permitNumbers && `permit ${event.permitNumbers.join(", ")}`,
    event.mode !== "exclusive" && event.mode,
    causeOf(event),
    event.waitedMs > 0 && `waited ${duration(event.waitedMs)}`,
    event.heldMs > 0 && `held ${duration(event.heldMs)}`,
    value && `value ${value}`,
    event.note,
  ].filter(Boolean).join(", ");
}

/** Puts the newest event first. cellsOf(event) returns the cells after its time and type. */
export function tableOfEvents(events, heads, cellsOf) {
  const newestFirst = [...events].reverse();
  return table(["Time", "Event", ...heads],
    newestFirst.map((event) => [time(event.at), event.type, ...cellsOf(event)]),
    newestFirst.map(({ revision }) => revision));
}

export const eventTable = (events) => tableOfEvents(events, ["Name", "Who", "Token", "Details"],
  (event) => [nameOf(event), text(who(event)), tokenOf(event), text(detailsOf(event))]);

/** As in lockctl, a lock's history includes the writes to a key of the same name. */
export const lockEventTable = (events) => tableOfEvents(events, ["Who", "Token", "Details"],
  (event) => [text(who(event)), tokenOf(event),
    [isKeyEvent(event) && ["key ", keyLink(event.name), " "], text(detailsOf(event))]]);

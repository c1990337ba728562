// Draws a lock's recent holds and waits as bars, on a time axis from the oldest one until now.

import { element, quiet, table, text } from "./dom.js";
import { causeOf } from "./event_table.js";
import { counted, duration, isElection, who } from "./words.js";

const ROWS = 12;
const ENDS = { release: "released", expire: "expired", force: "forced release", cancel: "gave up" };

/** Returns the holds and waits by kind, each with its end time, time held and time waited. */
function turnsOf(lock, events, now) {
  const grants = events.filter((event) => event.type === "grant");
  const waited = new Map(grants.map((grant) => [grant.token, grant.waitedMs]));
  const turn = (claim, state, end, heldMs, waitedMs) => (
    { name: who(claim), state, note: claim.note ?? "", end, heldMs,
      waitedMs: waitedMs || waited.get(claim.token) || 0 });
  const [holding, waiting] = isElection(lock) ? ["leading", "standby"] : ["holding", "waiting"];
  return {
    ended: events.filter((event) => event.type in ENDS).map((event) => ({
      ...turn(event, ENDS[event.type], Number(event.at), event.heldMs, event.waitedMs),
      // A maximum hold time also ends a hold with the event "expire".
      cause: event.type === "expire" && causeOf(event) })),
    holders: lock.holders.map((holder) => turn(holder, holding, now, holder.ageMs)),
    waiters: lock.waiters.map((waiter) => turn(waiter, waiting, now, 0, waiter.ageMs)) };
}

/** Returns the turns that get a row, and what is omitted. Half of the rows are for ended turns. */
function chooseTurns(lock, range, now) {
  const all = turnsOf(lock, range.items, now);
  const holders = all.holders.slice(0, ROWS / 2);
  const waiters = all.waiters.slice(0, ROWS / 2 - holders.length);
  const ended = all.ended.slice(holders.length + waiters.length - ROWS);
  const others = (count, noun) => count > 0 && counted(count, noun);
  return { turns: [...ended, ...holders, ...waiters],
    omitted: [others(lock.holderCount - holders.length, "holder"),
      others(lock.waiterCount - waiters.length, isElection(lock) ? "standby" : "waiter"),
      (ended.length < all.ended.length || !range.isAtBeginning()) && "earlier holds and waits",
    ].filter(Boolean) };
}

/** `range` is the EventRange of the lock's newest events. */
export function timeline(lock, range, now) {
  const { turns, omitted } = chooseTurns(lock, range, now);
  const begin = Math.min(now - 1000, ...turns.map((one) => one.end - one.heldMs - one.waitedMs));
  const percent = (ms) => (100 * ms) / (now - begin);
  const bar = (kind, end, ms) => {
    const width = Math.max(percent(ms), 0.4); // a short hold stays visible
    const x = Math.min(percent(end - ms - begin), 100 - width);
    return element("rect",
      { class: kind, x: `${x}%`, width: `${width}%`, y: 5, height: 12, rx: 2 });
  };
  const rows = turns.map(({ name, state, cause, note, end, heldMs, waitedMs }) => {
    const hasHeld = !["waiting", "standby", ENDS.cancel].includes(state);
    return [text(name), element("svg", { class: "bars", "aria-hidden": true },
      waitedMs > 0 && bar("waited", end - heldMs, waitedMs), hasHeld && bar("held", end, heldMs)),
    waitedMs > 0 ? duration(waitedMs) : "-", hasHeld ? duration(heldMs) : "-",
    [state, Boolean(cause) && ` (${cause})`, note !== "" && [": ", text(note)]]];
  });
  const key = (kind) => [element("svg", { class: "key", "aria-hidden": true },
    element("rect", { class: kind, width: "100%", height: "100%", rx: 2 })), kind];
  return [table(["Who", `The last ${duration(now - begin)}`, "Waited", "Held", "Status"], rows),
    rows.length > 0 && quiet(key("waited"), key("held")),
    omitted.length > 0 && element("p", { "data-key": "omitted" },
      `The timeline omits ${new Intl.ListFormat("en").format(omitted)}.`)];
}

// The page that shows one lock: its holders, waiters and history.

import { element, nameText, quiet, section, table, text } from "./dom.js";
import { lockEventTable } from "./event_table.js";
import { Leases } from "./leases.js";
import { picture } from "./picture.js";
import { remedyFor } from "./remedy.js";
import { timeline } from "./timeline.js";
import { duration, electionValue, isElection, lockctl, who } from "./words.js";

const ROWS = 100;
const VALUE_LETTERS = 500;
const SECTION_PADDING = 38; // left and right together, in pixels

function shownOf(list, count) {
  const shown = Math.min(list.length, ROWS);
  return count > shown && quiet(`Showing the first ${shown} of ${count}.`);
}

function claimed(lock, { mode, permits }) {
  return lock.capacity > 0 ? `${permits} of ${lock.capacity} permits` : mode;
}

function holders(lock, leases) {
  const mode = (holder) => (
    holder.permitNumbers ? `permit ${holder.permitNumbers.join(", ")}` : claimed(lock, holder));
  const ttl = ({ lease }) => (leases.get(lease) === null ? "-" : duration(leases.get(lease).ttlMs));
  const value = isElection(lock) ? electionValue(lock, VALUE_LETTERS) : "";
  const rows = lock.holders.slice(0, ROWS).map((holder) => [
    holder.kept ? "kept for its minimum hold" : text(who(holder)), text(holder.owner.program),
    text(holder.owner.reason), duration(holder.ageMs), ttl(holder), mode(holder), holder.token]);
  const [role, age] = isElection(lock) ? ["Leader", "Leading for"] : ["Holder", "Held for"];
  return section(element("span", { class: "name" }, nameText(lock.name)),
    lockctl("show", lock.name),
    lock.capacity > 0 && quiet(`A semaphore with a capacity of ${lock.capacity}.`),
    isElection(lock) && quiet("An election. Standbys wait until the leader resigns or fails."),
    rows.length > 0 ? table([role, "Program", "Reason", age, "TTL", "Mode", "Token"], rows)
      : quiet(isElection(lock) ? "The election has no leader." : "The lock has no holder."),
    shownOf(lock.holders, lock.holderCount),
    value !== "" && element("p", { "data-key": "value" }, "The leader's value: ",
      element("code", {}, text(value))),
    lock.delayRemaining > 0
      && quiet(`A holder that lost it may still be working, and blocks others for up to ${
        duration(lock.delayRemaining)} (lock-delay or forced release).`),
    lock.drain !== "" && quiet("It can't be granted while it is drained: ", text(lock.drain)));
}

function queue(lock) {
  const rows = lock.waiters.slice(0, ROWS).map((waiter) => [`${waiter.position}`,
    text(who(waiter)), text(waiter.owner.reason), duration(waiter.ageMs), claimed(lock, waiter)]);
  const [title, role] = isElection(lock) ? ["Standbys", "Standby"] : ["Queue", "Waiter"];
  return section(title, lockctl("show", lock.name),
    table(["Position", role, "Reason", "Waiting for", "Mode"], rows),
    shownOf(lock.waiters, lock.waiterCount));
}

/** `why` is read after `lock`. If the lock has passed on in between, this keeps to its holders. */
function consistentWith(lock, why) {
  const isNew = ({ kind, token }) =>
    kind === "holder" && !lock.holders.some((holder) => holder.token === token);
  if (lock.holders.length < lock.holderCount || !why.blockers.some(isNew)) return why;
  return { ...why,
    blockers: lock.holders.map((holder) => ({ ...holder, kind: "holder", blockers: [] })) };
}

export function lockPage(name, history) {
  const remedy = remedyFor(name);
  const leases = new Leases();
  return async (read, status) => {
    const lock = await read("lock", { name });
    const why = consistentWith(lock, await read("why", { name }));
    await leases.poll(read,
      lock.holders.slice(0, ROWS).filter(({ kept }) => !kept).map(({ lease }) => lease));
    await history.poll(read, status);
    const clock = status.nodes.find((node) => node.id === (status.leader || status.answeredBy));
    const now = (clock && Number(clock.clock.wall)) || Date.now();
    return () => [holders(lock, leases),
      why.blockers.length > 0 && section("Who waits for whom", lockctl("why", name),
        picture(lock, why, document.querySelector("main").clientWidth - SECTION_PADDING)),
      section("Timeline", lockctl("history", name), timeline(lock, history.recent.range, now)),
      lock.waiterCount > 0 && queue(lock),
      remedy(lock, why),
      section("Recent events", lockctl("history", name), history.content(lockEventTable))];
  };
}

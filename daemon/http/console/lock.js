// The page that shows one lock: its holders, waiters and history.

import { RecentEvents } from "./api.js";
import { element, quiet, section, table, text } from "./dom.js";
import { eventTable } from "./overview.js";
import { picture } from "./picture.js";
import { remedyFor } from "./remedy.js";
import { timeline } from "./timeline.js";
import { duration, lockctl, who } from "./words.js";

const ROWS = 100;
const SECTION_PADDING = 38; // left and right together, in pixels

function shownOf(list, count) {
  const shown = Math.min(list.length, ROWS);
  return count > shown && quiet(`Showing the first ${shown} of ${count}.`);
}

function claimed(lock, { mode, permits }) {
  return lock.capacity > 0 ? `${permits} of ${lock.capacity} permits` : mode;
}

function holders(lock) {
  const mode = (holder) => (
    holder.permitNumbers ? `permit ${holder.permitNumbers.join(", ")}` : claimed(lock, holder));
  const rows = lock.holders.slice(0, ROWS).map((holder) => [
    holder.kept ? "kept for its minimum hold" : text(who(holder)), text(holder.owner.program),
    text(holder.owner.reason), duration(holder.ageMs), mode(holder), holder.token]);
  return section(element("span", { class: "name" }, text(lock.name)), lockctl("show", lock.name),
    lock.capacity > 0 && quiet(`A semaphore with a capacity of ${lock.capacity}.`),
    rows.length > 0 ? table(["Holder", "Program", "Reason", "Held for", "Mode", "Token"], rows)
      : quiet("The lock has no holder."),
    shownOf(lock.holders, lock.holderCount),
    lock.delayRemaining > 0
      && quiet(`It can't be granted for another ${duration(lock.delayRemaining)} (lock-delay).`),
    lock.drain !== "" && quiet("It can't be granted while it is drained: ", text(lock.drain)));
}

function queue(lock) {
  const rows = lock.waiters.slice(0, ROWS).map((waiter) => [`${waiter.position}`,
    text(who(waiter)), text(waiter.owner.reason), duration(waiter.ageMs), claimed(lock, waiter)]);
  return section("Queue", lockctl("show", lock.name),
    table(["Position", "Waiter", "Reason", "Waiting for", "Mode"], rows),
    shownOf(lock.waiters, lock.waiterCount));
}

export function lockPage(name) {
  const events = new RecentEvents({ name }, 40);
  const remedy = remedyFor(name);
  return async (read, status) => {
    const lock = await read("lock", { name });
    const why = await read("why", { name });
    await events.look(read, status.revision);
    const clock = status.nodes.find((node) => node.id === (status.leader || status.answeredBy));
    const now = (clock && Number(clock.clock.wall)) || Date.now();
    return [holders(lock),
      why.blockers.length > 0 && section("Who waits for whom", lockctl("why", name),
        picture(lock, why, document.querySelector("main").clientWidth - SECTION_PADDING)),
      section("Timeline", lockctl("history", name), timeline(lock, events.items, now)),
      lock.waiterCount > 0 && queue(lock),
      remedy(lock, why),
      section("Recent events", lockctl("history", name), eventTable(events.items.slice(-12)))];
  };
}

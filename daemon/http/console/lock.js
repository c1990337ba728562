// The page of one lock.

import { RecentEvents } from "./api.js";
import { command, element, quiet, section, table, text } from "./dom.js";
import { eventTable } from "./overview.js";
import { picture } from "./picture.js";
import { timeline } from "./timeline.js";
import { duration, lockctl, who } from "./words.js";

const ROWS = 100;

function shownOf(list, count) {
  return count > Math.min(list.length, ROWS) && quiet(`These are the first of ${count}.`);
}

function holders(lock) {
  const mode = (holder) => (holder.permitNumbers ? `number ${holder.permitNumbers}` : holder.mode);
  const rows = lock.holders.slice(0, ROWS).map((holder) => [
    holder.kept ? "kept for its minimum hold" : text(who(holder)), text(holder.owner.program),
    text(holder.owner.reason), duration(holder.ageMs), mode(holder), holder.token]);
  return section(element("span", { class: "name" }, text(lock.name)), lockctl("show", lock.name),
    rows.length > 0 ? table(["Holder", "Program", "Reason", "Held for", "Mode", "Token"], rows)
      : quiet("The lock has no holder."),
    shownOf(lock.holders, lock.holderCount),
    lock.delayRemaining > 0 && quiet(`A lock-delay lasts for ${duration(lock.delayRemaining)}.`),
    lock.drain !== "" && quiet("It is drained: ", text(lock.drain)));
}

function queue(lock) {
  const rows = lock.waiters.slice(0, ROWS).map((waiter) => [`${waiter.position}`,
    text(who(waiter)), text(waiter.owner.reason), duration(waiter.ageMs), waiter.mode]);
  return section("Queue", lockctl("show", lock.name),
    table(["Place", "Waiter", "Reason", "Waits for", "Mode"], rows),
    shownOf(lock.waiters, lock.waiterCount));
}

function remedy(lock) {
  const force = (holder) => element("p", {}, command(
    lockctl("release-force", lock.name, "--token", holder.token, "--reason", "stuck")));
  return element("section", {}, element("h2", {}, "If it is stuck"),
    quiet("End the holder's process first. After a forced release it may go on writing, unless a "
      + "fence stops it."), lock.holders.slice(0, 5).map(force));
}

export function lockPage(name) {
  const events = new RecentEvents({ name }, 40);
  return async (read, status) => {
    const lock = await read("lock", { name });
    const why = await read("why", { name });
    await events.look(read, status.revision);
    const clock = status.nodes.find((node) => node.id === (status.leader || status.answeredBy));
    const now = (clock && Number(clock.clock.wall)) || Date.now();
    return [holders(lock),
      why.blockers.length > 0 && section("Who waits for whom", lockctl("why", name),
        picture(lock, why)),
      section("Timeline", lockctl("history", name), timeline(lock, events.items, now)),
      lock.waiterCount > 0 && queue(lock),
      lock.holders.length > 0 && remedy(lock),
      section("Recent events", lockctl("history", name), eventTable(events.items.slice(-12)))];
  };
}

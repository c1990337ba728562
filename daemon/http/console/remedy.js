// Suggests the commands that force the release of a stuck hold.
//
// The commands are for the holds that the page saw first, and never change. If the user kills a
// holder, the lock passes on, and a command that the user runs then must not hit the next holder.

import { command, element, lockAddress, lockLink, quiet, text } from "./dom.js";
import { isElection, lockctl, who } from "./words.js";

const HOLDS = 5;

function offerFor(name, holder) {
  const victim = holder.kept ? "the minimum hold" : who(holder);
  // Sanitize the owner: the client chooses its user and host, and the command is run in a terminal.
  const reason = `stuck: ${victim.replace(/[^\w@:./ -]/g, "?")}`;
  return { token: holder.token, victim,
    line: lockctl("release-force", name, "--token", holder.token, "--reason", reason) };
}

function caution(offer, lock, why) {
  const isOffered = (hold) => hold.token === offer.token;
  if (why.blockers.some((blocker) => blocker.kind === "delay" && isOffered(blocker))) {
    return "This hold was released by force. If its process has stopped, add --now.";
  }
  if (!lock.holders.some(isOffered)) return "This hold has ended. The command now has no effect.";
  const [cause] = why.blockers.find(isOffered)?.blockers ?? [];
  return Boolean(cause) && ["This holder waits for ", lockLink(cause.lock), ". Look there first."];
}

/** Returns a function that builds the section, or returns false until the lock has a holder. */
export function remedyFor(name) {
  let offers = [];
  return (lock, why) => {
    if (offers.length === 0) offers = lock.holders.slice(0, HOLDS).map((h) => offerFor(name, h));
    const isNew = (holder) => !offers.some((offer) => offer.token === holder.token);
    return offers.length > 0 && element("section", { "data-key": "remedy" },
      element("h2", {}, isElection(lock) ? "If the leader is stuck" : "If it is stuck"),
      quiet("Terminate the holder's process first. Its lock is then released within its TTL. "
        + "A forced release waits until the holder has stopped, for at most one TTL."),
      offers.map((offer) => element("div", { class: "offer" },
        element("p", { class: "warn" }, caution(offer, lock, why)),
        element("p", {}, "To forcibly release the hold of ", text(offer.victim), ":"),
        element("p", {}, command(offer.line)))),
      lock.holders.slice(0, HOLDS).some(isNew) && quiet("The lock has a new holder. ",
        element("a", { href: lockAddress(name) }, "Load the page again"), " if it is stuck."));
  };
}

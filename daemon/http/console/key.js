// The page that shows one key: its revision, lease, owner and history, and on request its value.

import { element, nameText, quiet, section, table, text } from "./dom.js";
import { causeOf, isKeyEvent, tableOfEvents, tokenOf } from "./event_table.js";
import { KeyValue } from "./key_value.js";
import { Leases } from "./leases.js";
import { duration, lockctl, who } from "./words.js";

function leaseTable(id, lease) {
  if (id === null) return quiet("The key is permanent: it has no lease or owner.");
  if (lease === null) {
    return quiet(`The key is deleted when lease ${id} ends. You may not see that lease's owner.`);
  }
  const { owner, ttlMs } = lease;
  return [table(["Lease", "Owner", "Program", "Reason", "TTL"],
    [[id, text(who({ owner })), text(owner.program), text(owner.reason), duration(ttlMs)]]),
  quiet("The key is deleted when this lease ends.")];
}

function state(key, leases) {
  if (key === null) return quiet("The key doesn't exist.");
  return [table(["Revision", "Version", "Created at revision"],
    [[key.revision, `${key.version}`, key.createRevision]]),
  leaseTable(key.lease, leases.get(key.lease))];
}

/** An event records only a writer's authenticated identity. A lease or token may hint at others. */
function writeTable(events, leases) {
  const writer = ({ owner }) => text(who({ owner })) || "unknown";
  const lease = (id) => [id, leases.get(id) !== null && [" of ", text(who(leases.get(id)))]];
  return tableOfEvents(events, ["Revision", "Writer", "Lease", "Token", "Details"], (event) => (
    [event.revision, writer(event), lease(event.lease), tokenOf(event), causeOf(event)]));
}

export const eventsOfKey = (name) => ({ name, isWanted: isKeyEvent });

export function keyPage(name, history, onChange) {
  const value = new KeyValue(name, onChange);
  const leases = new Leases();
  return async (read, status) => {
    // This comes first, because it fails if the caller may not read this very name.
    await history.poll(read, status);
    // A key is the first one under its own name. Unlike /v1/key, a list can omit the value.
    const { items } = await read("keys", { prefix: name, limit: 1, keyValues: false });
    const key = items.find((item) => item.key === name) ?? null;
    await leases.poll(read, key?.lease ? [key.lease] : []);
    value.read = read;
    return () => [
      section(["Key ", element("span", { class: "name" }, nameText(name))],
        lockctl("key get", name), state(key, leases), value.content(key)),
      section("History", lockctl("history", name),
        history.content((events) => writeTable(events, leases)))];
  };
}

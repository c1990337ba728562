// Who waits for whom: the waiters on top, below them the lock and its holders, and below each
// holder the locks that it waits for.

import { element, lockAddress, wide } from "./dom.js";
import { duration, who } from "./words.js";

const BOX = { width: 216, height: 44, letters: 28 };
const STEP = { x: 232, y: 74 };
const SIDE_BY_SIDE = 4;

/** At most SIDE_BY_SIDE boxes; the last one stands for those that find no room. */
function some(items, count, kind, boxOf) {
  if (count <= SIDE_BY_SIDE) return items.map(boxOf);
  const shown = items.slice(0, SIDE_BY_SIDE - 1).map(boxOf);
  return [...shown, { kind, title: `${count - shown.length} more`, note: "", below: [] }];
}

function blockerBox(blocker) {
  const [title, note] = {
    holder: [who(blocker), `holds it for ${duration(blocker.ageMs)}`],
    waiter: [who(blocker), "is ahead in the queue"],
    delay: ["lock-delay", `${duration(blocker.remainingMs)} left`],
  }[blocker.kind] || [blocker.kind, ""];
  const names = [...new Set(blocker.blockers.map((next) => next.lock))];
  const below = some(names, names.length, "lock",
    (name) => lockBox(name, blocker.blockers.filter((next) => next.lock === name)));
  return { kind: blocker.kind, title, note: blocker.seen ? `${note}, as above` : note, below };
}

function lockBox(name, blockers) {
  const holding = blockers.filter((blocker) => blocker.kind !== "waiter");
  const shown = holding.length > 0 ? holding : blockers;
  return { kind: "lock", title: name, note: "lock", address: lockAddress(name),
    below: some(shown, shown.length, "holder", blockerBox) };
}

const columnsOf = (box) => Math.max(1, box.below.reduce((sum, next) => sum + columnsOf(next), 0));
const rowsOf = (box) => 1 + Math.max(0, ...box.below.map(rowsOf));

function drawBox(box, x, row) {
  const letters = [...box.title];
  const title = letters.length > BOX.letters
    ? `…${letters.slice(1 - BOX.letters).join("")}` : box.title;
  const y = row * STEP.y + 1;
  const drawn = element("g", { class: box.kind }, element("title", {}, box.title),
    element("rect", { x: x - BOX.width / 2, y, width: BOX.width, height: BOX.height,
      rx: box.kind === "lock" ? BOX.height / 2 : 6 }),
    element("text", { x, y: y + 19 }, title),
    element("text", { x, y: y + 35, class: "below" }, box.note));
  return box.address ? element("svg:a", { href: box.address }, drawn) : drawn;
}

function drawArrow(fromX, row, toX) {
  const top = row * STEP.y + BOX.height + 2;
  const end = (row + 1) * STEP.y - 1;
  return element("path", { d: `M${fromX} ${top} v12 H${toX} V${end} m-4 -6 l4 6 l4 -6` });
}

function drawTree(box, x, row) {
  let left = x - (columnsOf(box) * STEP.x) / 2;
  return [drawBox(box, x, row), box.below.map((next) => {
    const middle = left + (columnsOf(next) * STEP.x) / 2;
    left += columnsOf(next) * STEP.x;
    return [drawArrow(x, row, middle), drawTree(next, middle, row + 1)];
  })];
}

export function picture(lock, why) {
  const root = lockBox(lock.name, why.blockers);
  const waiters = some(lock.waiters, lock.waiterCount, "waiter",
    (one) => ({ kind: "waiter", title: who(one), note: `waits for ${duration(one.ageMs)}` }));
  const first = waiters.length > 0 ? 1 : 0;
  const width = Math.max(columnsOf(root), waiters.length) * STEP.x;
  const height = (first + rowsOf(root) - 1) * STEP.y + BOX.height + 2;
  const above = waiters.map((waiter, i) => {
    const x = width / 2 + (i - (waiters.length - 1) / 2) * STEP.x;
    return [drawBox(waiter, x, 0), drawArrow(x, 0, width / 2)];
  });
  return wide(why.text, element("svg", { class: "picture", width, height }, above,
    drawTree(root, width / 2, first)));
}

// Draws who waits for whom: the waiters on top, then the lock and its holders, and below each
// holder the locks that it waits for. If the tree is too wide, it is drawn as an indented outline.

import { element, lockAddress } from "./dom.js";
import { shownName } from "./names.js";
import { duration, isElection, visible, who } from "./words.js";

// In pixels, for the font of console.css.
const FONT_SIZE = 12;
const BOX_PADDING = 20; // left and right together
const LINE = 15;
const BOX_WIDTH = 216;
const GAP = { x: 16, y: 30 };
const OUTLINE = { indent: 22, gap: 18, leastWidth: 200, mostWidth: 480 };

const SIDE_BY_SIDE = 4;
const TITLE_LINES = 3;

/** Returns at most `most` boxes. If there are more items, the last box says "N more". */
function some(items, count, kind, boxOf, most = SIDE_BY_SIDE) {
  if (count <= most) return items.map(boxOf);
  const shown = items.slice(0, most - 1).map(boxOf);
  return [...shown, { kind, title: `${count - shown.length} more`, note: "", below: [] }];
}

function blockerBox(blocker, isLeader) {
  const [title, note] = {
    holder: [who(blocker), `has ${isLeader ? "led" : "held it"} for ${duration(blocker.ageMs)}`],
    waiter: [who(blocker), "is ahead in the queue"],
    delay: Number(blocker.token) > 0
      ? [who(blocker), `released by force, has ${duration(blocker.remainingMs)} to stop`]
      : ["lock-delay", `${duration(blocker.remainingMs)} left`],
  }[blocker.kind] || [blocker.kind, ""];
  const names = [...new Set(blocker.blockers.map((next) => next.lock))];
  const below = some(names, names.length, "lock",
    (name) => lockBox(name, blocker.blockers.filter((next) => next.lock === name)));
  return { kind: blocker.kind, title, note: blocker.seen ? `${note}, as above` : note, below };
}

function lockBox(name, blockers, note = "lock", areLeaders = false) {
  const holding = blockers.filter((blocker) => blocker.kind !== "waiter");
  const shown = holding.length > 0 ? holding : blockers;
  return { kind: "lock", title: shownName(name), note, address: lockAddress(name),
    below: some(shown, shown.length, "holder", (one) => blockerBox(one, areLeaders)) };
}

function waiterBoxes(lock, most) {
  const [kind, state] = isElection(lock) ? ["standby", "on standby"] : ["waiter", "has waited"];
  const boxOf = (one) => (
    { kind, title: who(one), note: `${state} for ${duration(one.ageMs)}`, below: [] });
  return some(lock.waiters, lock.waiterCount, kind, boxOf, most);
}

const ruler = document.createElement("canvas").getContext("2d");

/** Characters differ in width even in a monospace font: CJK and emoji come from other fonts. */
function wrapped(letters, width) {
  const lines = [[]];
  let used = 0;
  for (const letter of letters) {
    const needed = ruler.measureText(letter).width;
    if (used > 0 && used + needed > width) {
      lines.push([]);
      used = 0;
    }
    lines.at(-1).push(letter);
    used += needed;
  }
  return lines;
}

/** Wraps a title. A long one is cut in the middle, since both its host and its PID matter. */
function linesOf(box, width) {
  const letters = visible(box.title).match(/[^]\p{M}*/gu) ?? [];
  const lines = wrapped(letters, width - BOX_PADDING);
  if (lines.length > TITLE_LINES) {
    const [end] = wrapped([...letters].reverse(), width - BOX_PADDING);
    lines.splice(TITLE_LINES - 1, Infinity, end.reverse());
    lines.at(-2).splice(-1, 1, "…");
  }
  return lines.map((line) => line.join(""));
}

const heightOf = (box, width) => 29 + LINE * linesOf(box, width).length;
const columnsOf = (box) => Math.max(1, box.below.reduce((sum, next) => sum + columnsOf(next), 0));
const arrow = (way) => element("path", { d: `${way} m-4 -6 l4 6 l4 -6` });
const sideArrow = (way) => element("path", { d: `${way} m-6 -4 l6 4 l-6 4` });

function drawBox(box, left, top, width) {
  const x = left + width / 2;
  const lines = linesOf(box, width);
  const drawn = element("g", { class: box.kind }, element("title", {}, box.title),
    element("rect", { x: left, y: top, width, height: heightOf(box, width),
      rx: box.kind === "lock" ? 22 : 6 }),
    lines.map((line, i) => element("text", { x, y: top + 19 + i * LINE }, line)),
    element("text", { x, y: top + 20 + lines.length * LINE, class: "below" }, box.note));
  return box.address ? element("svg:a", { href: box.address }, drawn) : drawn;
}

function asTree(root, waiters) {
  const step = BOX_WIDTH + GAP.x;
  const width = Math.max(columnsOf(root), waiters.length) * step;
  const shapes = [];
  let height = 0;
  const place = (box, x, top) => {
    shapes.push(drawBox(box, x - BOX_WIDTH / 2, top, BOX_WIDTH));
    const bottom = top + heightOf(box, BOX_WIDTH);
    height = Math.max(height, bottom);
    let left = x - (columnsOf(box) * step) / 2;
    for (const next of box.below) {
      const middle = left + (columnsOf(next) * step) / 2;
      left += columnsOf(next) * step;
      shapes.push(arrow(`M${x} ${bottom + 1} v12 H${middle} V${bottom + GAP.y - 2}`));
      place(next, middle, bottom + GAP.y);
    }
  };
  const waitersEnd = 1 + Math.max(0, ...waiters.map((box) => heightOf(box, BOX_WIDTH)));
  waiters.forEach((box, i) => {
    const x = width / 2 + (i - (waiters.length - 1) / 2) * step;
    place(box, x, waitersEnd - heightOf(box, BOX_WIDTH));
    shapes.push(arrow(`M${x} ${waitersEnd + 1} v12 H${width / 2} V${waitersEnd + GAP.y - 2}`));
  });
  place(root, width / 2, waiters.length > 0 ? waitersEnd + GAP.y : 1);
  return { shapes, width, height };
}

/** Draws the boxes in one column. Siblings are indented, and joined to their parent's left edge. */
function asOutline(root, waiters, room) {
  const width = Math.min(room, OUTLINE.mostWidth);
  const shapes = [];
  let top = 1;
  const place = (box, left) => {
    shapes.push(drawBox(box, left, top, width - left - 1));
    const bottom = top + heightOf(box, width - left - 1);
    top = bottom + OUTLINE.gap;
    return bottom;
  };
  const descend = (box, left) => {
    const bottom = place(box, left);
    const inner = Math.min(left + OUTLINE.indent, Math.max(left, width - OUTLINE.leastWidth));
    for (const next of box.below) {
      const isOnly = box.below.length === 1;
      shapes.push(isOnly ? arrow(`M${(left + width) / 2} ${bottom + 1} V${top - 2}`)
        : sideArrow(`M${left + 8} ${bottom - 4} V${top + 22} H${inner}`));
      descend(next, isOnly ? left : inner);
    }
  };
  for (const box of waiters) {
    const bottom = place(box, 1);
    shapes.push(arrow(`M${width / 2} ${bottom + 1} V${top - 2}`));
  }
  descend(root, 1);
  return { shapes, width, height: top - OUTLINE.gap };
}

/** Draws the diagram, in at most `room` pixels of width. */
export function picture(lock, why, room) {
  ruler.font = `${FONT_SIZE}px ${getComputedStyle(document.body).getPropertyValue("--mono")}`;
  const root = lockBox(lock.name, why.blockers,
    lock.capacity > 0 ? `semaphore, capacity ${lock.capacity}` : lock.kind, isElection(lock));
  const tree = asTree(root, waiterBoxes(lock, SIDE_BY_SIDE));
  // In the outline the queue is reversed, so that the first waiter is next to the lock.
  const { shapes, width, height } = tree.width <= room ? tree
    : asOutline(root, waiterBoxes(lock, 2).reverse(), room);
  return element("svg", { class: "picture", width, viewBox: `0 0 ${width} ${height + 1}`,
    role: "group", "aria-label": why.text }, shapes);
}

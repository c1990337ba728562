// Builds and updates the DOM. User-supplied text only ever becomes a text node or attribute value.

import { shownName } from "./names.js";
import { visible } from "./words.js";

const SVG_TAGS = new Set(["svg", "g", "rect", "path", "text", "title"]);
const RIGHT_TO_LEFT = /((?:[\p{sc=Hebrew}\p{sc=Arabic}]\p{M}*)+)/u;

/**
 * Creates an element. Children may be nodes, strings, arrays of them, or false for nothing.
 * Invisible characters in strings are escaped.
 */
export function element(tag, attributes, ...children) {
  const made = SVG_TAGS.has(tag) || tag === "svg:a"
    ? document.createElementNS("http://www.w3.org/2000/svg", tag.replace("svg:", ""))
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.flat(Infinity).filter((child) => child !== false && child !== "")
    .map((child) => (typeof child === "string" ? visible(child) : child)));
  return made;
}

const keyOf = (node) => node.dataset?.key ?? "";

/**
 * Updates `shown` in place to match `wanted`, which preserves focus, selection and scrolling. A
 * node is reused only for the same data-key, so a selected command never turns into another.
 */
export function update(shown, wanted) {
  if (shown.nodeType === Node.TEXT_NODE) {
    if (shown.data !== wanted.data) shown.data = wanted.data;
    return;
  }
  for (const name of shown.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  const unused = [...shown.childNodes];
  const pairs = [...wanted.childNodes].map((child) => {
    const i = unused.findIndex(
      (old) => old.nodeName === child.nodeName && keyOf(old) === keyOf(child));
    return [i < 0 ? null : unused.splice(i, 1)[0], child];
  });
  unused.forEach((old) => old.remove());
  let next = shown.firstChild;
  for (const [old, child] of pairs) {
    if (old) update(old, child);
    if (old && old === next) next = next.nextSibling;
    else shown.insertBefore(old ?? child, next);
  }
}

/** Isolates user-supplied text, so that right-to-left characters can't reorder nearby words. */
export const text = (words) => words !== "" && element("bdi", {}, words);
export const quiet = (...words) => element("p", { class: "quiet" }, words);
export const lockAddress = (name) => `?lock=${encodeURIComponent(name)}`;

/**
 * A name or prefix. Its parts always run from left to right. Otherwise a Hebrew word followed by
 * "/a" would look the same as "a/" followed by that word.
 */
export const nameText = (name) => name !== "" && element("bdi", { dir: "ltr" },
  shownName(name).split(RIGHT_TO_LEFT)
    .map((part, i) => (i % 2 === 1 ? element("span", { dir: "rtl" }, part) : part)));

const nameLink = (href, name) => element("a", { href, class: "name" }, nameText(name));
export const lockLink = (name) => nameLink(lockAddress(name), name);
export const keyLink = (name) => nameLink(`?key=${encodeURIComponent(name)}`, name);

export const command = (line) =>
  element("code", { class: "command", "data-key": line, tabindex: 0 }, line);

/** Selects a command when it gets the focus, so that the usual shortcut copies it. */
export function selectFocusedCommands() {
  document.addEventListener("focusin", ({ target }) => {
    if (target.matches(".command")) getSelection().selectAllChildren(target);
  });
}

/** A section of the page, headed by the lockctl command that shows the same information. */
export function section(title, line, ...content) {
  const heading = element("h2", {}, title);
  return element("section", { "data-key": heading.textContent },
    element("div", { class: "title" }, heading, command(line)), content);
}

/** Wraps `content` so that it scrolls horizontally if it is too wide, also with the keyboard. */
function wide(label, content) {
  return element("div", { class: "wide", tabindex: 0, role: "group", "aria-label": label },
    content);
}

// The page can't tell an empty cell from one whose access rules hide everything.
export const none = () => quiet("There are none, or none that you may see.");

/** A head is a string or a th element. With `keys`, a focused link stays with its row. */
export function table(heads, rows, keys = []) {
  if (rows.length === 0) return none();
  const headers = heads.map((head) => (head instanceof Node ? head : element("th", {}, head)));
  const labels = headers.map((header) => header.textContent);
  // On a narrow screen, data-label is shown with each table cell instead of the header row.
  const row = (cells, at) => element("tr", keys[at] ? { "data-key": keys[at] } : {},
    cells.map((cell, i) => element("td", { "data-label": labels[i] }, cell)));
  return wide(labels.join(", "), element("table", {},
    element("thead", {}, element("tr", {}, headers)),
    element("tbody", {}, rows.map(row))));
}

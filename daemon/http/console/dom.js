// Builds and updates the page. Users' text only ever becomes a text node or an attribute's value.

const SVG_TAGS = new Set(["svg", "g", "rect", "path", "text", "title"]);

/** Children may be nodes, texts, lists of them, or false for nothing. */
export function element(tag, attributes, ...children) {
  const made = SVG_TAGS.has(tag) || tag === "svg:a"
    ? document.createElementNS("http://www.w3.org/2000/svg", tag.replace("svg:", ""))
    : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children.flat(Infinity).filter((child) => child !== false && child !== ""));
  return made;
}

const keyOf = (node) => node.dataset?.key ?? "";

/**
 * Makes `shown` look like `wanted` in place, so that focus, selection and scrolling stay. A node
 * with a data-key never turns into another one, so a selected command stays as it is, or goes.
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

/** A user's text, which can't turn the words around it. */
export const text = (words) => words !== "" && element("bdi", {}, words);
export const quiet = (...words) => element("p", { class: "quiet" }, words);
export const command = (line) => element("code", { class: "command", "data-key": line }, line);
export const lockAddress = (name) => `?lock=${encodeURIComponent(name)}`;
export const lockLink = (name) =>
  element("a", { href: lockAddress(name), class: "name" }, text(name));

/** A part of the page, with the command that says the same. */
export function section(title, line, ...content) {
  const heading = element("h2", {}, title);
  return element("section", { "data-key": heading.textContent },
    element("div", { class: "title" }, heading, command(line)), content);
}

/** Scrolls sideways if it is too wide, also by keyboard. */
function wide(label, content) {
  return element("div", { class: "wide", tabindex: 0, role: "group", "aria-label": label },
    content);
}

// The page can't tell an empty cell from one whose rules hide everything.
export const none = () => quiet("There are none, or none that you may see.");

export function table(heads, rows) {
  if (rows.length === 0) return none();
  // A phone shows each cell with its label, in place of the heads.
  const row = (cells) => element("tr", {},
    cells.map((cell, i) => element("td", { "data-label": heads[i] }, cell)));
  return wide(heads.join(", "), element("table", {},
    element("thead", {}, element("tr", {}, heads.map((head) => element("th", {}, head)))),
    element("tbody", {}, rows.map(row))));
}

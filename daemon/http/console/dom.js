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

/** Makes `shown` look like `wanted` in place, so that focus, selection and scrolling stay. */
export function update(shown, wanted) {
  if (shown.nodeName !== wanted.nodeName) return shown.replaceWith(wanted);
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
  const before = [...shown.childNodes];
  const after = [...wanted.childNodes];
  after.forEach((child, i) => (i < before.length ? update(before[i], child) : shown.append(child)));
  before.slice(after.length).forEach((child) => child.remove());
}

/** A user's text, which can't turn the words around it. */
export const text = (words) => element("bdi", {}, words);
export const quiet = (...words) => element("p", { class: "quiet" }, words);
export const command = (line) => element("code", { class: "command" }, line);
export const lockAddress = (name) => `?lock=${encodeURIComponent(name)}`;
export const lockLink = (name) =>
  element("a", { href: lockAddress(name), class: "name" }, text(name));

/** A part of the page, with the command that says the same. */
export function section(title, line, ...content) {
  return element("section", {},
    element("div", { class: "title" }, element("h2", {}, title), command(line)), content);
}

/** Scrolls sideways on a narrow screen, also by keyboard. */
export function wide(label, content) {
  return element("div", { class: "wide", tabindex: 0, role: "group", "aria-label": label },
    content);
}

// The page can't tell an empty cell from one whose rules hide everything.
export const none = () => quiet("There is none that you may see.");

export function table(heads, rows) {
  if (rows.length === 0) return none();
  const row = (tag, cells) => element("tr", {}, cells.map((cell) => element(tag, {}, cell)));
  return wide(heads.join(", "), element("table", {},
    element("thead", {}, row("th", heads)),
    element("tbody", {}, rows.map((cells) => row("td", cells)))));
}

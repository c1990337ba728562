// A key's value. It may be a secret, so it is fetched only when the user asks, and never again
// without another click.

import { messageOf } from "./api.js";
import { element, quiet, text } from "./dom.js";
import { counted, visible } from "./words.js";

const BYTES_PER_LINE = 16;

function hexDump(bytes) {
  const hex = (number, digits) => number.toString(16).padStart(digits, "0");
  const lines = [];
  for (let at = 0; at < bytes.length; at += BYTES_PER_LINE) {
    const line = bytes.slice(at, at + BYTES_PER_LINE);
    const codes = Array.from(line, (byte) => hex(byte.charCodeAt(0), 2)).join(" ");
    const letters = line.replace(/[^ -~]/g, ".");
    lines.push(`${hex(at, 4)}  ${codes.padEnd(3 * BYTES_PER_LINE)} ${letters}`);
  }
  return lines.join("\n");
}

/** Converts the API's Value. Text keeps its line breaks, and has other controls escaped. */
function displayOf(value) {
  if (typeof value === "string") {
    return { kind: "text", size: new TextEncoder().encode(value).length,
      shown: value.split("\n").map(visible).join("\n") };
  }
  const bytes = atob(value.base64);
  return { kind: "binary data", size: bytes.length, shown: hexDump(bytes) };
}

const button = (action, label) => element("button", { "data-value": action }, label);

export class KeyValue {
  constructor(name, onChange) {
    this.name = name;
    this.onChange = onChange;
    this.read = null; // the function like get() that the last refresh used
    this.request = null; // null while hidden; else it gets `display` and `revision`, or `failure`
    document.querySelector("main").addEventListener("click", ({ target: { dataset } }) => {
      if (dataset.value === "show") this.show();
      else if (dataset.value === "hide") this.hide();
    });
    // The browser may keep the whole page for Back.
    addEventListener("pagehide", () => this.hide());
  }

  async show() {
    const request = {};
    this.request = request;
    this.onChange();
    try {
      const { value, revision } = await this.read("key", { name: this.name });
      Object.assign(request, { display: displayOf(value), revision });
    } catch (error) {
      request.failure = messageOf(error);
    }
    this.onChange();
  }

  hide() {
    this.request = null;
    this.onChange();
  }

  /** `key` is the key's present state, or null if it doesn't exist. */
  content(key) {
    const controls = (...children) => element("p", { "data-key": "controls" }, children);
    const { display, revision, failure } = this.request ?? {};
    if (this.request === null || failure) {
      return key !== null && [controls(button("show", "Show value")),
        Boolean(failure) && element("p", { class: "warn" }, "Loading failed: ", text(failure))];
    }
    if (!display) return [controls(button("hide", "Hide value")), quiet("Loading…")];
    const hasChanged = key !== null && BigInt(key.revision) > BigInt(revision);
    return [
      controls(button("hide", "Hide value"), hasChanged && [" ", button("show", "Show new value")]),
      quiet(display.size === 0 ? "An empty value" : `${counted(display.size, "byte")} of ${
        display.kind}`, `, as of revision ${revision}. `,
      hasChanged && element("b", { class: "warn" }, "The key has changed since.")),
      display.size > 0 && element("pre", { class: display.kind === "text" ? "value" : "value hex",
        tabindex: 0, role: "group", "aria-label": "Value" }, new Text(display.shown))];
  }
}

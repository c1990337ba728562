// Is the cell well, and if not, which node isn't?

import { command, element, quiet, section, table, text } from "./dom.js";
import { bytes, duration } from "./words.js";

const LAG_SLOTS = 1000;
const CERTIFICATE_WARNING_MS = 30 * 86400e3;

function certificateLeft(node) {
  const end = Number(node.certificateExpiresAt);
  return end > 0 ? end - (Number(node.clock.wall) || Date.now()) : Infinity;
}

/** A sentence for each thing that is wrong with a node. */
function troublesOf(node) {
  const name = `Node ${node.id}`;
  if (node.role === "unreachable") {
    return [`${name} at ${node.address} does not answer${node.away ? `: ${node.away}` : ""}.`];
  }
  const left = certificateLeft(node);
  const told = [node.disk.trouble, node.clock.trouble, node.clock.wallTrouble, node.timerTrouble];
  return [
    node.waitingFor && `${name} waits for ${node.waitingFor}.`,
    Number(node.mendsThrough) > 0 && `${name} mends damage, and does not vote.`,
    node.snapshot.source > 0 && `${name} gets a snapshot from node ${node.snapshot.source}.`,
    node.lag > LAG_SLOTS && `${name} is ${node.lag} slots behind.`,
    left <= 0 && `${name}'s certificate has expired.`,
    left > 0 && left < CERTIFICATE_WARNING_MS && `${name}'s certificate ends in ${duration(left)}.`,
    ...told.map((trouble) => trouble && `${name}: ${trouble}.`),
  ].filter(Boolean);
}

function verdict({ status, failure }, reasons) {
  if (failure) return ["bad", failure];
  if (status.otherCells) return ["bad", "The nodes belong to different cells."];
  if (!status.leader) return ["bad", "The cell has no leader, and grants nothing."];
  if (reasons.length > 0) return ["warn", "The cell serves, but needs attention."];
  return ["good", "The cell is well."];
}

function origin({ status, identity, seenAt, staleMs }) {
  const since = Date.now() - seenAt;
  const caller = identity.name === "*" ? "a caller without a name" : text(identity.name);
  return quiet(`Node ${status.answeredBy} answered `, caller,
    since < 1000 ? " just now. " : ` ${duration(since)} ago. `,
    staleMs !== null && `Its data is ${duration(staleMs + since)} old, and may be out of date.`);
}

export function health(view) {
  const reasons = view.status ? view.status.nodes.flatMap(troublesOf) : [];
  const [grade, sentence] = verdict(view, reasons);
  return element("section", { class: `health ${grade}` },
    element("div", { class: "title" },
      element("h1", { role: "status" }, sentence), command("lockctl status")),
    element("ul", {}, reasons.map((reason) => element("li", {}, reason))),
    Boolean(view.status) && origin(view));
}

function nodeRow(node) {
  const grade = troublesOf(node).length > 0 ? "bad" : "good";
  const known = [[element("span", { class: grade, "aria-hidden": true }, "● "), `${node.id}`],
    text(node.address), node.role === "leader" ? element("b", {}, "leader") : node.role];
  if (node.role === "unreachable") return [...known, "-", "-", "-", "-", "-"];
  const left = certificateLeft(node);
  const certificate = left > 0 ? `ends in ${duration(left)}` : "expired";
  return [...known, `${node.lag}`,
    node.disk.size > 0 ? `${bytes(node.disk.free)} of ${bytes(node.disk.size)}` : "-",
    node.clock.known ? `${node.clock.ppm > 0 ? "+" : ""}${node.clock.ppm} ppm` : "-",
    node.version, left === Infinity ? "-" : certificate];
}

export function nodes(status) {
  const isWell = (node) => Number(troublesOf(node).length === 0);
  const sorted = [...status.nodes].sort((a, b) => isWell(a) - isWell(b) || a.id - b.id);
  return section("Nodes", "lockctl status -v", table(
    ["Node", "Address", "Role", "Lag", "Free disk", "Clock", "Version", "Certificate"],
    sorted.map(nodeRow)));
}

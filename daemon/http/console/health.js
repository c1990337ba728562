// Displays the cell's findings and nodes. The nodes evaluate health; this page has no thresholds.

import { command, element, quiet, section, table, text } from "./dom.js";
import { bytes, duration } from "./words.js";

const GRADES = { critical: "bad", warning: "warn" };

const sentence = (message) => `${message.charAt(0).toUpperCase()}${message.slice(1)}.`;
/** Findings are sorted by severity, so the first decides. A note counts as healthy. */
const gradeOf = ([worst]) => GRADES[worst?.severity] ?? "good";

function certificateLeft(node) {
  const end = Number(node.certificateExpiresAt);
  return end > 0 ? end - (Number(node.clock.wall) || Date.now()) : Infinity;
}

function headline({ status, failure }) {
  if (failure) return failure;
  const verdict = {
    good: () => "The cell is well.",
    warn: () => "The cell is available, but needs attention.",
    bad: () => text(sentence(status.findings[0].message)),
  }[gradeOf(status.findings)]();
  const cell = status.cell ? `Cell ${status.cell}` : "The cell is not bootstrapped yet";
  const margin = status.mayFail === 0 ? "no more nodes may fail"
    : `${status.mayFail} more ${status.mayFail === 1 ? "node" : "nodes"} may fail`;
  // Omit mayFail without a leader: this node may be cut off while the others are serving.
  return [verdict, " ", element("small", {}, cell, status.leader ? `: ${margin}.` : ".")];
}

/** Merges open_cell findings that differ only in the node ID into one item. */
function withOpenCellOnce(findings) {
  const how = ({ message }) => message.replace(/^node \d+/, "");
  return findings.flatMap((each) => {
    const alike = findings.filter((one) => one.code === "open_cell" && how(one) === how(each));
    if (alike.length < 2) return [each];
    const message = `each of the nodes ${alike.map(({ node }) => node).join(", ")}${how(each)}`;
    return each === alike[0] ? [{ ...each, message }] : [];
  });
}

function findingItem({ code, severity, node, message, advice }, isHeadline) {
  const parts = advice.split("`").map((part, i) => (i % 2 === 1 ? command(part) : part));
  return element("li", { "data-key": `${code} ${node}` },
    element("p", {}, element("b", { class: GRADES[severity] ?? "quiet" }, severity), " ",
      element("code", {}, code), !isHeadline && [" ", text(sentence(message))]),
    quiet(parts));
}

function origin({ status, identity, seenAt, staleMs, hasTimedOut = false }) {
  const since = Date.now() - seenAt;
  const isAnonymous = identity.name === "*";
  const caller = isAnonymous ? "your" : [text(identity.name), "'s"];
  return quiet(`Node ${status.answeredBy} answered `, caller, " request",
    since < 1000 ? " just now. " : ` ${duration(since)} ago. `,
    isAnonymous && "You are not authenticated. ",
    hasTimedOut && "The node didn't respond to lock queries. ",
    staleMs !== null && `Its data is ${duration(staleMs + since)} old, and may be out of date.`);
}

export function health(view) {
  const findings = view.failure ? [] : withOpenCellOnce(view.status.findings);
  const grade = view.failure ? "bad" : gradeOf(findings);
  return element("section", { class: `health ${grade}` },
    element("div", { class: "title" },
      element("div", { role: "status" }, element("h1", {}, headline(view))),
      command("lockctl status")),
    findings.length > 0 && element("ul", {},
      findings.map((finding, i) => findingItem(finding, i === 0 && grade === "bad"))),
    Boolean(view.status) && origin(view));
}

function nodeRow(node, findings) {
  // An unreachable node has no finding if the fault may lie with the node that reported the status.
  // It is then shown in gray, as neither healthy nor faulty.
  const grade = node.role === "unreachable" && findings.length === 0 ? "quiet" : gradeOf(findings);
  const known = [[element("span", { class: grade, "aria-hidden": true }, "● "), `${node.id}`],
    text(node.address), node.role === "leader" ? element("b", {}, "leader") : node.role];
  if (node.role === "unreachable") return [...known, "-", "-", "-", "-", "-"];
  const left = certificateLeft(node);
  const certificate = left > 0 ? `expires in ${duration(left)}` : "expired";
  return [...known, `${node.lag}`,
    node.disk.size > 0 ? `${bytes(node.disk.free)} of ${bytes(node.disk.size)}` : "-",
    node.clock.known ? `${node.clock.ppm > 0 ? "+" : ""}${node.clock.ppm} ppm` : "-",
    node.version, left === Infinity ? "-" : certificate];
}

export function nodes(status) {
  const findingsOf = (node) => status.findings.filter((finding) => finding.node === node.id);
  const isWell = (node) => Number(gradeOf(findingsOf(node)) === "good");
  const sorted = [...status.nodes].sort((a, b) => isWell(a) - isWell(b) || a.id - b.id);
  return section("Nodes", "lockctl status -v", table(
    ["Node", "Address", "Role", "Lag", "Free disk", "Clock", "Version", "Certificate"],
    sorted.map((node) => nodeRow(node, findingsOf(node)))));
}

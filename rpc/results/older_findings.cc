#include "rpc/results/older_findings.h"

#include <fmt/format.h>

#include "rpc/manual.h"
#include "rpc/results/later_fields.h"

namespace holdfast::rpc {
namespace {

// Maps a substring of an older release's message to a finding. The first match wins.
struct OlderText {
  const char* words;
  const char* code;
  const char* grade;
  bool costs_vote = false;
};
constexpr OlderText kOlderTexts[] = {
    {"nearly full", "disk_nearly_full", severity::kCritical, true},
    {"fills up", "disk_low", severity::kWarning},
    {"is slow", "disk_slow", severity::kWarning},
    {"TLS files", "tls_files_faulty", severity::kWarning},
    {" expired on", "certificate_expired", severity::kCritical},
    {" expires on", "certificate_expiring", severity::kWarning},
    {"beyond loopback", "open_cell", severity::kNote},
};

class OlderFindings {
 public:
  explicit OlderFindings(uint64_t node) : node_(node) {}

  NodeFinding& of_cell(const char* code, const char* grade, std::string message) {
    const std::string advice = fmt::format("See {} in {}.", code, manual_page("troubles.md"));
    return found.emplace_back(NodeFinding{{code, grade, 0, std::move(message), advice}});
  }
  // Adds a finding whose message is "node N" followed by `text`.
  NodeFinding& of_node(const char* code, const char* grade, const std::string& text) {
    NodeFinding& added = of_cell(code, grade, finding_subject(node_) + text);
    added.finding.node = node_;
    return added;
  }
  void of_text(const std::string& text) {
    for (const OlderText& known : kOlderTexts) {
      if (text.find(known.words) == std::string::npos) continue;
      of_node(known.code, known.grade, ": " + text).costs_vote = known.costs_vote;
      return;
    }
  }

  std::vector<NodeFinding> found;

 private:
  const uint64_t node_;
};

void add_older_progress(OlderFindings& out, const NodeReport& report) {
  const NodeStatus& node = report.node;
  if (!node.waiting_for.empty()) {
    out.of_node("not_founded", severity::kWarning, " waits for " + node.waiting_for).costs_vote =
        true;
  } else if (report.leader == 0) {
    out.of_node("no_leader", severity::kCritical,
                " reaches no leader; the other nodes may still serve")
        .costs_vote = true;
  }
  if (node.mends_through != 0) {
    out.of_node("mending", severity::kWarning,
                " doesn't vote until the others have repaired its damaged data")
        .costs_vote = true;
  } else if (node.snapshot_from != 0) {
    out.of_node("lagging", severity::kWarning,
                fmt::format(" is receiving a snapshot from node {}", node.snapshot_from))
        .costs_vote = true;
  }
  if (report.leader == 0) return;
  if (node.level > report.cell_level) {
    out.of_cell("upgrade_unfinished", severity::kNote,
                fmt::format("the cell is being upgraded: node {} knows feature level {}", node.id,
                            node.level));
  }
  for (const auto& [member, why] : report.away) {
    out.of_cell("link_down", severity::kWarning,
                fmt::format("node {} has no link with node {}: {}", node.id, member, why))
        .peer = member;
  }
}

void add_older_clocks(OlderFindings& out, const NodeStatus& node) {
  if (node.clock_stands_back) {
    out.of_node("clock_wrong", severity::kWarning,
                " doesn't lead, its clock is wrong: " + node.clock_trouble);
  } else if (!node.clock_trouble.empty()) {
    out.of_cell("clocks_differ", severity::kWarning,
                fmt::format("compared with the clock of node {}, {}", node.id, node.clock_trouble));
  }
  if (node.wall_clock_trouble.empty()) return;
  out.of_cell(
      "wall_clocks_differ", severity::kWarning,
      fmt::format("wall clocks differ: by that of node {}, {}", node.id, node.wall_clock_trouble));
}

}  // namespace

std::vector<NodeFinding> findings_of_older_node(const NodeReport& report) {
  const NodeStatus& node = report.node;
  const NodeTexts texts = later_fields<NodeTexts>(node);
  OlderFindings out(node.id);
  add_older_progress(out, report);
  add_older_clocks(out, node);
  if (!node.damage.empty())
    out.of_node("damage_found", severity::kCritical, " is damaged: " + node.damage);
  out.of_text(node.disk_trouble);
  for (const std::string& warning : texts.protection.warnings) out.of_text(warning);
  if (!texts.timer_trouble.empty()) {
    out.of_cell("timers_differ", severity::kWarning, "timers don't fit: " + texts.timer_trouble);
  }
  std::string hosts;
  for (const auto& plain : texts.protection.without_tls) {
    hosts += (hosts.empty() ? "" : ", ") + plain.host;
  }
  if (!hosts.empty()) {
    out.of_node("plain_connections", severity::kNote, " is reached without TLS from " + hosts);
  }
  return std::move(out.found);
}

}  // namespace holdfast::rpc

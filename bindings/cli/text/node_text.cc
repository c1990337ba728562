#include "bindings/cli/text/node_text.h"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"
#include "rpc/results/cell_status.h"

namespace holdfast::cli {
namespace {

// Nodes that are open in the same way share a line. Programs still get a finding for each.
std::vector<Finding> with_open_cell_once(const std::vector<Finding>& findings) {
  const auto how = [](Finding finding) {
    return finding.message.erase(0, rpc::finding_subject(finding.node).size());
  };
  std::vector<Finding> shown;
  for (Finding each : findings) {
    std::vector<uint64_t> alike;
    for (const Finding& other : findings) {
      if (other.code == "open_cell" && how(other) == how(each)) alike.push_back(other.node);
    }
    if (alike.size() > 1) {
      if (each.node != alike.front()) continue;
      each.message = fmt::format("each of the nodes {}{}", fmt::join(alike, ", "), how(each));
    }
    shown.push_back(each);
  }
  return shown;
}

}  // namespace

std::string clock_text(const NodeStatus& node) {
  if (!node.clock_ppm) return "-";
  char out[32];
  std::snprintf(out, sizeof out, "%+.2f%%", static_cast<double>(*node.clock_ppm) / 1e4);
  return out;
}

std::string size_text(const NodeStatus& node, uint64_t bytes) {
  // No database is empty, so a node that says so has kept its sizes to itself.
  return node.state_bytes == 0 && bytes == 0 ? "-" : format_bytes(bytes);
}

namespace {

// The leader's clock is what people read in the history; without a leader any will do.
const NodeStatus* whose_clock_counts(const CellStatus& status) {
  const NodeStatus* found = nullptr;
  for (const NodeStatus& node : status.nodes) {
    if (node.wall_clock_ms == 0) continue;
    if (found == nullptr || node.role == "leader") found = &node;
  }
  return found;
}

}  // namespace

// The node read its clock between `asked_ms` and now.
void print_own_clock(Output& out, const CellStatus& status, int64_t asked_ms) {
  constexpr int64_t kDifferMs = 1000;
  const NodeStatus* node = whose_clock_counts(status);
  if (node == nullptr) return;
  const std::string name = "node " + std::to_string(node->id);
  const int64_t now_ms = wall_now_ms();
  const bool is_behind = node->wall_clock_ms > now_ms + kDifferMs;
  if (!is_behind && node->wall_clock_ms >= asked_ms - kDifferMs) return;
  const std::chrono::milliseconds difference((asked_ms + now_ms) / 2 - node->wall_clock_ms);
  out.sentence(
      "this machine's wall clock is " +
      format_duration(std::chrono::round<std::chrono::seconds>(std::chrono::abs(difference))) +
      (is_behind ? " behind that of " : " ahead of that of ") + name);
}

// Findings with the same advice share it.
void print_findings(Output& out, const CellStatus& status) {
  const std::vector<Finding> findings = with_open_cell_once(findings_of(status));
  for (size_t i = 0; i < findings.size(); ++i) {
    out.sentence(printable(
        fmt::format("{}: {} [{}]", findings[i].severity, findings[i].message, findings[i].code)));
    if (i + 1 < findings.size() && findings[i + 1].advice == findings[i].advice) continue;
    out.sentence("  " + printable(findings[i].advice));
  }
}

void print_cells(Output& out, const CellStatus& status,
                 const std::function<void(const CellStatus&)>& print) {
  print(status);
  for (const CellStatus& other : status.others) {
    out.line("");
    print(other);
  }
}

void require_one_cell(Output& out, const CellStatus& status) {
  if (status.others.empty()) return;
  out.flush();
  std::string cells = status.cell;
  for (const CellStatus& other : status.others) cells += ", " + other.cell;
  throw Failure(kExitNo, "conflict",
                "these endpoints belong to " + std::to_string(1 + status.others.size()) +
                    " cells, which grant the same locks: " + cells +
                    ". List only one cell's nodes in --endpoints. If one cell was "
                    "created from the other, by --force-new-cell or `lockctl snapshot "
                    "restore`, stop the old cell's nodes for good");
}

}  // namespace holdfast::cli

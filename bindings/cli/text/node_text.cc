#include "bindings/cli/text/node_text.h"

#include <algorithm>
#include <cstdio>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/text.h"

namespace holdfast::cli {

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

// An upgrade that isn't finished: the operator is to know what comes next.
void print_level(Output& out, const CellStatus& status) {
  uint64_t newest = 0, oldest = UINT64_MAX;
  for (const NodeStatus& node : status.nodes) {
    newest = std::max(newest, node.level);
    oldest = std::min(oldest, node.level);  // 0 of one that doesn't answer
  }
  if (status.cell.empty() || newest <= status.level) return;
  out.sentence(oldest > status.level
                   ? "all nodes know feature level " + std::to_string(oldest) +
                         ": `lockctl member upgrade` lets the cell use it, and ends the way back"
                   : "the cell is being upgraded: not all nodes know feature level " +
                         std::to_string(status.level + 1) + " yet");
}

// The leader's clock is what people read in the history; without a leader any will do.
const NodeStatus* whose_clock_counts(const CellStatus& status) {
  const NodeStatus* found = nullptr;
  for (const NodeStatus& node : status.nodes) {
    if (node.wall_clock_ms == 0) continue;
    if (found == nullptr || node.role == "leader") found = &node;
  }
  return found;
}

// It showed what it says between `asked_ms` and now, by this machine's clock.
void print_wall_clocks(Output& out, const CellStatus& status, int64_t asked_ms) {
  constexpr int64_t kDifferMs = 1000;
  const NodeStatus* node = whose_clock_counts(status);
  if (node == nullptr) return;
  const std::string name = "node " + std::to_string(node->id);
  if (!node->wall_clock_trouble.empty()) {
    out.sentence("wall clocks differ: by that of " + name + ", " +
                 printable(node->wall_clock_trouble));
  }
  const int64_t now_ms = wall_now_ms();
  const bool is_behind = node->wall_clock_ms > now_ms + kDifferMs;
  if (!is_behind && node->wall_clock_ms >= asked_ms - kDifferMs) return;
  const std::chrono::milliseconds difference((asked_ms + now_ms) / 2 - node->wall_clock_ms);
  out.sentence(
      "this machine's wall clock is " +
      format_duration(std::chrono::round<std::chrono::seconds>(std::chrono::abs(difference))) +
      (is_behind ? " behind that of " : " ahead of that of ") + name);
}

// Nodes that say the same share a line.
void print_protection(Output& out, const CellStatus& status) {
  std::map<std::string, std::vector<uint64_t>> nodes_by_warning;
  for (const NodeStatus& node : status.nodes) {
    const Protection protection = protection_of(node);
    for (const std::string& warning : protection.warnings) {
      nodes_by_warning[warning].push_back(node.id);
    }
    std::vector<std::string> hosts;
    hosts.reserve(protection.without_tls.size());
    for (const auto& [host, connections, age] : protection.without_tls) {
      hosts.push_back(connections != 0 ? fmt::format("{} ({} open)", host, connections)
                                       : fmt::format("{} ({} ago)", host, format_duration(age)));
    }
    if (hosts.empty()) continue;
    out.sentence(printable(
        fmt::format("node {} is reached without TLS from {}", node.id, fmt::join(hosts, ", "))));
  }
  for (const auto& [warning, nodes] : nodes_by_warning) {
    out.sentence(printable(fmt::format("node {}: {}", fmt::join(nodes, ", "), warning)));
  }
}

// The nodes say the same of each other, so one of them speaks for all.
void print_timers(Output& out, const CellStatus& status) {
  for (const NodeStatus& node : status.nodes) {
    const std::string trouble = timer_trouble_of(node);
    if (trouble.empty()) continue;
    return out.sentence("warning: timers don't fit: " + printable(trouble) +
                        ". Give all nodes the same --heartbeat and --election");
  }
}

}  // namespace

void print_troubles(Output& out, const CellStatus& status, int64_t asked_ms) {
  print_level(out, status);
  print_wall_clocks(out, status, asked_ms);
  print_timers(out, status);
  print_protection(out, status);
  for (const NodeStatus& node : status.nodes) {
    const std::string name = "node " + std::to_string(node.id);
    if (!node.away.empty()) out.sentence(name + " is away: " + printable(node.away));
    if (!node.waiting_for.empty()) out.sentence(name + " waits for " + printable(node.waiting_for));
    if (node.mends_through != 0) {
      out.sentence(name +
                   " has a damaged disk, and doesn't vote before the others have mended it, " +
                   "through slot " + std::to_string(node.mends_through));
    }
    if (node.snapshot_from != 0) {
      out.sentence(name + " is sent a snapshot by node " + std::to_string(node.snapshot_from) +
                   (node.snapshot_total == 0 ? ""
                                             : ": " + format_bytes(node.snapshot_bytes) + " of " +
                                                   format_bytes(node.snapshot_total)));
    }
    if (!node.disk_trouble.empty()) out.sentence(name + ": " + printable(node.disk_trouble));
    if (node.clock_trouble.empty()) continue;
    const std::string trouble = printable(node.clock_trouble);
    out.sentence(node.clock_stands_back ? name + " doesn't lead, its clock is wrong: " + trouble
                                        : "by the clock of " + name + ", " + trouble);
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
                    ". Give --endpoints of one cell only. If one was made of the other, by "
                    "--force-new-cell or `lockctl snapshot restore`, stop the nodes of the old one "
                    "for good");
}

}  // namespace holdfast::cli

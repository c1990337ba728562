// lockctl members: who belongs to the cell, who votes, who learns, who lags.
#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/node_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

void print_members(Output& out, const CellStatus& status, int64_t asked_ms) {
  const uint64_t leader = leader_of(status);
  out.line(out.bold("cell " + (status.cell.empty() ? "not bootstrapped yet" : status.cell)) +
           "  configuration " + std::to_string(status.config_version) + "  level " +
           std::to_string(status.level) + "  leader " +
           (leader == 0 ? "none" : std::to_string(leader)));
  Table table({"ID", "NAME", "ADDRESS", "VOTES", "ROLE", "BALLOT", "CHOSEN", "APPLIED", "RECORDED",
               "LAG", "LOG", "STATE", "CLOCK", "VERSION", "LEVEL"});
  for (const NodeStatus& node : status.nodes) {
    const std::string votes = node.voter ? "yes" : "no";
    if (node.role == "unreachable") {
      table.row({std::to_string(node.id), node.name, node.address, votes, node.role, "", "", "", "",
                 "", "", "", "", "", ""});
      continue;
    }
    table.row({std::to_string(node.id), node.name, node.address, votes, node.role, node.ballot,
               std::to_string(node.chosen), std::to_string(node.applied),
               std::to_string(node.recorded), std::to_string(node.lag),
               size_text(node, node.log_bytes), size_text(node, node.state_bytes), clock_text(node),
               node.version, std::to_string(node.level)});
  }
  table.print_folded(out);
  for (const NodeStatus& node : status.nodes) {
    const std::string certificate = printable(certificate_of(node));
    if (!certificate.empty()) out.line("node " + std::to_string(node.id) + ": " + certificate);
  }
  print_findings(out, status);
  print_own_clock(out, status, asked_ms);
}

}  // namespace

void add_members(Verbs& verbs) {
  CLI::App* app =
      verbs.add("members", "Show the cell's voters and learners, and their lag",
                "LAG is the number of committed log entries that a node hasn't applied yet. LOG\n"
                "and STATE are the sizes of its databases. CLOCK is how much faster its clock\n"
                "runs than the leader's. LEVEL is the highest feature level that it supports; the\n"
                "cell's level is in the first line. With TLS, the nodes' certificate fingerprints\n"
                "follow the table. If the endpoints belong to more than one cell, each cell is\n"
                "shown separately and the exit status is 1.\n"
                "\nExample:\n"
                "  lockctl members -o json");
  verbs.on(app, [](Context& context) {
    const int64_t asked_ms = wall_now_ms();
    const CellStatus status = context.connect().status();
    if (context.globals.json) {
      context.out.line(members_to_json(status));
    } else {
      print_cells(context.out, status,
                  [&](const CellStatus& cell) { print_members(context.out, cell, asked_ms); });
    }
    require_one_cell(context.out, status);
    return kExitDone;
  });
}

}  // namespace holdfast::cli

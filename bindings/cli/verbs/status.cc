// lockctl status: the cell's nodes, who leads, who lags.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/node_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

void print_text(Output& out, const CellStatus& status, int64_t asked_ms) {
  const uint64_t leader = leader_of(status);
  out.line(out.bold("cell " + (status.cell.empty() ? "not founded yet" : status.cell)) +
           "  revision " + std::to_string(status.revision) + "  level " +
           std::to_string(status.level) + "  leader " +
           (leader == 0 ? "none" : std::to_string(leader)));
  Table table({"ID", "NAME", "ADDRESS", "ROLE", "PID", "VERSION", "LEVEL", "BALLOT", "CHOSEN",
               "APPLIED", "RECORDED", "LAG", "LOG", "STATE", "CLOCK", "TLS"});
  for (const NodeStatus& node : status.nodes) {
    if (node.role == "unreachable") {
      table.row({std::to_string(node.id), node.name, node.address, node.role, "", "", "", "", "",
                 "", "", "", "", "", "", ""});
      continue;
    }
    table.row({std::to_string(node.id), node.name, node.address, node.role,
               std::to_string(node.pid), node.version, std::to_string(node.level), node.ballot,
               std::to_string(node.chosen), std::to_string(node.applied),
               std::to_string(node.recorded), std::to_string(node.lag),
               format_bytes(node.log_bytes), format_bytes(node.state_bytes), clock_text(node),
               protection_of(node).tls});
  }
  table.print(out);
  print_troubles(out, status, asked_ms);
}

void tell_location(const Context& context) {
  const Location location = locate(context.cell_options());
  const Globals& globals = context.globals;
  context.verbose(fmt::format("endpoints {} come from {}", fmt::join(location.endpoints, ","),
                              globals.local               ? "--local"
                              : globals.endpoints.empty() ? location.source
                                                          : "--endpoints"));
  if (location.tls.cacert.empty()) return;
  context.verbose(
      fmt::format("TLS with the CA {} and {}", location.tls.cacert.string(),
                  location.tls.cert.empty() ? "no certificate" : location.tls.cert.string()));
}

}  // namespace

void add_status(Verbs& verbs) {
  CLI::App* app = verbs.add(
      "status", "Show the cell's nodes: roles, ballots, progress, lag",
      "LEVEL is the feature level that its version knows; the cell's own, in the first line, is\n"
      "raised by `member upgrade`. LOG and STATE are the sizes of its databases. CLOCK is by how\n"
      "much its clock runs faster than the leader's. Exit 69 if none of them leads, and 1 if\n"
      "the endpoints belong to more than one cell: each is shown by itself. With -v it says\n"
      "where its endpoints come from.\n"
      "\nExample:\n  lockctl status -o json");
  verbs.on(app, [](Context& context) {
    if (context.globals.verbose) tell_location(context);
    const int64_t asked_ms = wall_now_ms();
    const CellStatus status = context.connect().status();
    const uint64_t leader = leader_of(status);
    if (context.globals.json) {
      context.out.line(to_json(status));
    } else {
      print_cells(context.out, status,
                  [&](const CellStatus& cell) { print_text(context.out, cell, asked_ms); });
    }
    require_one_cell(context.out, status);
    if (leader == 0) {
      context.out.flush();
      throw Failure(kExitUnreachable, "unavailable", "no node leads at the moment");
    }
    return kExitDone;
  });
}

}  // namespace holdfast::cli

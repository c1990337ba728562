// lockctl status: the cell's nodes, who leads, who lags.
#include <algorithm>
#include <memory>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/node_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/base/kinship.h"
#include "rpc/results/endpoints.h"
#include "rpc/results/later_fields.h"
#include "rpc/tls/certificate.h"

namespace holdfast::cli {
namespace {

// These columns fit into 80, unless the addresses are long.
Table short_table(const CellStatus& status) {
  Table table({"ID", "NAME", "ADDRESS", "ROLE", "PID", "LAG", "CLOCK", "TLS"});
  for (const NodeStatus& node : status.nodes) {
    std::vector<std::string> row = {std::to_string(node.id), node.name, node.address, node.role};
    if (node.role != "unreachable") {
      row.insert(row.end(), {std::to_string(node.pid), std::to_string(node.lag), clock_text(node),
                             protection_of(node).tls});
    }
    table.row(std::move(row));
  }
  return table;
}

Table full_table(const CellStatus& status) {
  Table table({"ID", "NAME", "ADDRESS", "ROLE", "PID", "VERSION", "LEVEL", "BALLOT", "CHOSEN",
               "APPLIED", "RECORDED", "LAG", "LOG", "STATE", "CLOCK", "TLS", "FREE"});
  for (const NodeStatus& node : status.nodes) {
    std::vector<std::string> row = {std::to_string(node.id), node.name, node.address, node.role};
    if (node.role != "unreachable") {
      row.insert(row.end(),
                 {std::to_string(node.pid), node.version, std::to_string(node.level), node.ballot,
                  std::to_string(node.chosen), std::to_string(node.applied),
                  std::to_string(node.recorded), std::to_string(node.lag),
                  size_text(node, node.log_bytes), size_text(node, node.state_bytes),
                  clock_text(node), protection_of(node).tls, size_text(node, node.disk_free)});
    }
    table.row(std::move(row));
  }
  return table;
}

void print_status(const Context& context, const CellStatus& status, int64_t asked_ms) {
  Output& out = context.out;
  const uint64_t leader = leader_of(status);
  out.line(out.bold("cell " + (status.cell.empty() ? "not bootstrapped yet" : status.cell)) +
           "  revision " + std::to_string(status.revision) + "  level " +
           std::to_string(status.level) + "  leader " +
           (leader == 0 ? "none" : std::to_string(leader)) +
           fmt::format("  {} more may fail", status.may_fail));
  (context.globals.verbose ? full_table(status) : short_table(status)).print_folded(out);
  print_findings(out, status);
  print_own_clock(out, status, asked_ms);
}

void tell_location(const Context& context) {
  const Location location = locate(context.cell_options());
  const Globals& globals = context.globals;
  context.verbose(fmt::format("endpoints {} come from {}", fmt::join(location.endpoints, ","),
                              globals.local               ? "--local"
                              : globals.endpoints.empty() ? location.source
                                                          : "--endpoints"));
  if (location.tls.cacert.empty()) return;
  const auto shown = [](const FileName& file) -> std::string {
    return rpc::looks_like_key_text(file.string()) ? "(key contents, not shown)" : file.string();
  };
  context.verbose(
      fmt::format("TLS with the CA {} and {}", shown(location.tls.cacert),
                  location.tls.cert.empty() ? "no certificate" : shown(location.tls.cert)));
}

}  // namespace

void add_status(Verbs& verbs) {
  CLI::App* app =
      verbs.add("status", "Show the cell's nodes, their health, and any problems",
                "The first line shows the cell's ID, and how many more voters may fail before it\n"
                "loses its majority. Findings (problems, with advice) follow the table. The\n"
                "manual's troubles.md has a section for each finding's [code].\n"
                "\nLAG is the number of log entries that a node hasn't applied yet. CLOCK is how\n"
                "much faster its clock runs than the leader's. Exit 69 if there is no leader, and\n"
                "1 if the endpoints belong to more than one cell; each cell is then shown\n"
                "separately.\n"
                "\n-v shows where the endpoints were configured, and more columns. LEVEL is the\n"
                "highest feature level that a node supports; `member upgrade` raises the cell's\n"
                "level, which is in the first line. Administrators also see LOG and STATE, the\n"
                "sizes of a node's databases, and FREE, its free disk space.\n"
                "\nExample:\n"
                "  lockctl status -o json");
  auto check = std::make_shared<bool>(false);
  add_flag(app, "--check", *check, "Exit 1 if any finding is critical or a warning");
  verbs.on(app, [check](Context& context) {
    if (context.globals.verbose) tell_location(context);
    const int64_t asked_ms = wall_now_ms();
    // Without cell:ID, so that a stray node is shown too.
    CellOptions options = context.cell_options();
    const Location location = locate(options);
    const auto [addresses, named] = rpc::later_fields<rpc::Endpoints>(location);
    options.endpoints = addresses;
    options.tls = location.tls;
    options.key_may_be_readable = location.key_may_be_readable;
    const CellStatus status = Cell::connect(options).status();
    const uint64_t leader = leader_of(status);
    if (context.globals.json) {
      context.out.line(to_json(status));
    } else {
      print_cells(context.out, status,
                  [&](const CellStatus& cell) { print_status(context, cell, asked_ms); });
    }
    require_one_cell(context.out, status);
    if (named && !status.cell.empty() &&
        !base::are_kin(*named, base::CellId{std::stoull(status.cell, nullptr, 16)})) {
      context.out.flush();
      throw Failure(
          kExitUnreachable, "unavailable",
          fmt::format("the nodes belong to cell {}, but the endpoints specify cell {:016x}",
                      status.cell, named->value));
    }
    const auto is_note = [](const Finding& finding) { return finding.severity == "note"; };
    if (*check && !std::ranges::all_of(findings_of(status), is_note)) return kExitNo;
    if (leader == 0) {
      context.out.flush();
      throw Failure(kExitUnreachable, "unavailable",
                    "no node leads the cell at the moment: try again in a few seconds, and check "
                    "that a majority of the nodes are running and can reach each other");
    }
    return kExitDone;
  });
}

}  // namespace holdfast::cli

// lockctl status: the cell's nodes, who leads, who lags.
#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>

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

// Faults take a few seconds to detect, and an idle node tests its disk only when it is asked for
// its status. So --wait-for-spare polls for ten seconds.
constexpr std::chrono::seconds kSpareInterval{1};
constexpr int kSpareReports = 11;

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

struct Report {
  CellStatus status;
  int64_t asked_ms = 0;
  std::optional<base::CellId> pinned;  // cell:ID in the endpoints

  bool is_of_wrong_cell() const {
    return pinned && !status.cell.empty() &&
           !base::are_kin(*pinned, base::CellId{std::stoull(status.cell, nullptr, 16)});
  }
};

Report ask_for_report(const Context& context) {
  const int64_t asked_ms = wall_now_ms();
  // Without cell:ID, so that a stray node is shown too.
  CellOptions options = context.cell_options();
  const Location location = locate(options);
  const auto [addresses, named] = rpc::later_fields<rpc::Endpoints>(location);
  options.endpoints = addresses;
  options.tls = location.tls;
  options.key_may_be_readable = location.key_may_be_readable;
  return {Cell::connect(options).status(), asked_ms, named};
}

// Why no node may be stopped, or an empty string if one may.
std::string why_no_spare(const CellStatus& status) {
  if (leader_of(status) == 0) return "the cell has no leader";
  if (status.may_fail > 0) return "";
  const std::vector<Finding> findings = findings_of(status);
  const bool has_cause = !findings.empty() && findings.front().severity != "note";
  return "no more nodes may fail" + (has_cause ? " [" + findings.front().code + "]" : "");
}

// Only a cell with a leader is judged, because a minority may report an outdated membership.
void require_three_voters(const CellStatus& status) {
  const auto voters = std::ranges::count_if(status.nodes, &NodeStatus::voter);
  if (leader_of(status) == 0 || voters >= 3) return;
  throw Failure(kExitNo, "conflict",
                fmt::format("waiting can't help: a cell needs 3 voters to spare one, and this one "
                            "has {}. It is unavailable while any voter is stopped",
                            voters));
}

// Returns the last of kSpareReports consecutive reports in which a node may fail. Waiting can't fix
// the endpoints, so a report of the wrong cell, or of several, is returned at once and fails later.
Report wait_for_spare(const Context& context, std::optional<std::chrono::milliseconds> limit) {
  const auto began = std::chrono::steady_clock::now();
  std::string told;
  for (int in_a_row = 0;; std::this_thread::sleep_for(kSpareInterval)) {
    std::string obstacle;
    try {
      Report report = ask_for_report(context);
      if (report.is_of_wrong_cell() || !report.status.others.empty()) return report;
      require_three_voters(report.status);
      obstacle = why_no_spare(report.status);
      in_a_row = obstacle.empty() ? in_a_row + 1 : 0;
      if (in_a_row == kSpareReports) return report;
    } catch (const Error& error) {
      if (!is_outage(error)) throw;
      obstacle = error.what();
      in_a_row = 0;
    }
    if (limit && std::chrono::steady_clock::now() - began >= *limit) {
      throw Failure(
          kExitTimeout, "timeout",
          fmt::format("after {}, it is not safe to stop a node: {}", format_duration(*limit),
                      obstacle.empty() ? "one may fail, but not yet for 10s in a row" : obstacle));
    }
    if (!obstacle.empty() && obstacle != told) note_unless_quiet(context, "waiting: " + obstacle);
    told = obstacle;
  }
}

struct StatusOptions {
  bool check = false;
  bool wait_for_spare = false;
  std::optional<std::chrono::milliseconds> wait;
};

int show_status(Context& context, const StatusOptions& options) {
  if (options.wait && !options.wait_for_spare) throw UsageError("-w needs --wait-for-spare");
  if (context.globals.verbose) tell_location(context);
  const Report report =
      options.wait_for_spare ? wait_for_spare(context, options.wait) : ask_for_report(context);
  const CellStatus& status = report.status;
  if (context.globals.json) {
    context.out.line(to_json(status));
  } else {
    print_cells(context.out, status,
                [&](const CellStatus& cell) { print_status(context, cell, report.asked_ms); });
  }
  require_one_cell(context.out, status);
  if (report.is_of_wrong_cell()) {
    context.out.flush();
    throw Failure(kExitUnreachable, "unavailable",
                  fmt::format("the nodes belong to cell {}, but the endpoints specify cell {:016x}",
                              status.cell, report.pinned->value));
  }
  const auto is_note = [](const Finding& finding) { return finding.severity == "note"; };
  if (options.check && !std::ranges::all_of(findings_of(status), is_note)) return kExitNo;
  if (leader_of(status) == 0) {
    context.out.flush();
    throw Failure(kExitUnreachable, "unavailable",
                  "no node leads the cell at the moment: try again in a few seconds, and check "
                  "that a majority of the nodes are running and can reach each other");
  }
  return kExitDone;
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
  auto options = std::make_shared<StatusOptions>();
  add_flag(app, "--check", options->check, "Exit 1 if any finding is critical or a warning");
  add_flag(app, "--wait-for-spare", options->wait_for_spare,
           "First wait until one more node may fail, for 10s in a row (needs 3 voters)");
  add_duration(app, "-w,--wait", options->wait,
               "With --wait-for-spare: exit 75 after this time (default: no limit)");
  verbs.on(app, [options](Context& context) { return show_status(context, *options); });
}

}  // namespace holdfast::cli

// lockctl check: do all nodes have the same state, and are their databases whole?
#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <thread>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/node_text.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

using Clock = std::chrono::steady_clock;

// How long to wait for a node that is busy reading its databases, and between two looks.
constexpr auto kCheckPatience = std::chrono::minutes(2);
constexpr auto kPause = std::chrono::milliseconds(100);
constexpr auto kCheckSilence = std::chrono::seconds(2);  // then it says whom it waits for

bool is_there(const NodeStatus& node) {
  return node.role != "unreachable";
}

// One that belongs to no cell, or no more, has nothing to look at.
bool has_state(const NodeStatus& node) {
  return is_there(node) && node.role != "founding";
}

// Asks again until `is_ready` says so of every node that answers, or time has run out.
template <class Ready>
CellStatus wait_for_nodes(Context& context, Cell& cell, Ready is_ready) {
  const Clock::time_point start = Clock::now();
  bool has_spoken = context.globals.quiet;
  for (;;) {
    CellStatus status = cell.status();
    std::string missing;
    for (const NodeStatus& node : status.nodes) {
      if (has_state(node) && !is_ready(node)) missing += " " + std::to_string(node.id);
    }
    const auto waited = Clock::now() - start;
    if (missing.empty() || waited >= kCheckPatience) return status;
    if (!has_spoken && waited >= kCheckSilence) {
      note(context, "waiting for node" + missing);
      has_spoken = true;
    }
    std::this_thread::sleep_for(kPause);
  }
}

CellStatus compare(Context& context, Cell& cell, uint64_t& slot) {
  slot = cell.compare_nodes();
  return wait_for_nodes(context, cell,
                        [slot](const NodeStatus& node) { return node.digest_slot >= slot; });
}

CellStatus verify(Context& context, Cell& cell) {
  const CellStatus before = cell.status_and_verify();
  return wait_for_nodes(context, cell, [&](const NodeStatus& node) {
    for (const NodeStatus& was : before.nodes) {
      // Another process of it began with a look at everything.
      if (was.id == node.id && was.pid == node.pid && is_there(was)) {
        return node.verifications > was.verifications;
      }
    }
    return true;
  });
}

// What most of the nodes that were compared have; 0: nobody can say who is right.
uint64_t prevailing_digest(const CellStatus& status, uint64_t slot) {
  std::map<uint64_t, size_t> nodes;
  size_t compared = 0;
  for (const NodeStatus& node : status.nodes) {
    if (!is_there(node) || node.digest_slot != slot || node.digest == 0) continue;
    ++compared;
    ++nodes[node.digest];
  }
  for (const auto& [digest, count] : nodes) {
    if (count > compared / 2) return digest;
  }
  return 0;
}

CheckResult judge(const CellStatus& status, uint64_t slot, bool deep) {
  CheckResult result{slot, true, true, deep, {}};
  const uint64_t digest = prevailing_digest(status, slot);
  for (const NodeStatus& node : status.nodes) {
    if (!is_there(node)) {
      result.complete = false;
      result.nodes.push_back({node.id, node.name, "unreachable", 0, ""});
      continue;
    }
    std::string verdict = "ok";
    if (node.digest_slot != slot) {
      // It got past the slot by a snapshot, or is busy, or somebody else checks as well.
      verdict = "not compared";
      result.complete = false;
    } else if (node.digest == 0) {
      verdict = "damaged";
    } else if (node.digest != digest) {
      verdict = "differs";
    }
    if (!node.damage.empty()) verdict = "damaged";
    result.agrees &= verdict == "ok" || verdict == "not compared";
    result.nodes.push_back({node.id, node.name, verdict, node.digest, node.damage});
  }
  return result;
}

// Nodes of different cells have different states, and no slot in common.
CheckResult tell_apart(const CellStatus& status, bool deep) {
  CheckResult result{0, false, false, deep, {}};
  const auto add = [&result](const CellStatus& cell) {
    for (const NodeStatus& node : cell.nodes) {
      const char* verdict = is_there(node) ? "not compared" : "unreachable";
      result.nodes.push_back({node.id, node.name, verdict, 0, node.damage, cell.cell});
    }
  };
  add(status);
  std::ranges::for_each(status.others, add);
  return result;
}

void print_text(Context& context, const CheckResult& result) {
  const bool has_cells = !result.nodes.empty() && !result.nodes.front().cell.empty();
  Table table(has_cells ? std::vector<std::string>{"CELL", "ID", "NAME", "VERDICT"}
                        : std::vector<std::string>{"ID", "NAME", "SLOT", "DIGEST", "VERDICT"});
  for (const CheckResult::Node& node : result.nodes) {
    if (has_cells) {
      table.row({node.cell, std::to_string(node.id), node.name, node.verdict});
    } else {
      table.row({std::to_string(node.id), node.name, std::to_string(result.slot),
                 node.digest == 0 ? "" : hex_digits(node.digest), node.verdict});
    }
  }
  table.print(context.out);
  for (const CheckResult::Node& node : result.nodes) {
    if (!node.damage.empty()) {
      context.out.line("node " + std::to_string(node.id) + ": " + printable(node.damage));
    }
  }
}

int check(Context& context, bool deep) {
  Cell cell = context.connect();
  CellStatus status = cell.status();
  uint64_t slot = 0;
  if (status.others.empty()) {
    if (deep) verify(context, cell);
    status = compare(context, cell, slot);
  }
  const CheckResult result =
      status.others.empty() ? judge(status, slot, deep) : tell_apart(status, deep);
  if (context.globals.json) {
    context.out.line(to_json(result));
  } else {
    print_text(context, result);
    if (!result.agrees) print_findings(context.out, status);
  }
  require_one_cell(context.out, status);
  if (!result.complete) note_unless_quiet(context, "not every node was compared");
  return result.agrees ? kExitDone : kExitNo;
}

}  // namespace

void add_check(Verbs& verbs) {
  auto deep = std::make_shared<bool>(false);
  CLI::App* app = verbs.add(
      "check", "Compare the state of all nodes at the same log position",
      "Exit 1 if a reachable node's state differs from the others', if its database is\n"
      "corrupt, or if the endpoints belong to more than one cell. The cell keeps serving\n"
      "clients during the check.\n"
      "\nExample:\n"
      "  lockctl check --deep");
  add_flag(app, "--deep", *deep, "Also verify every page and row of the databases");
  verbs.on(app, [deep](Context& context) { return check(context, *deep); });
}

}  // namespace holdfast::cli

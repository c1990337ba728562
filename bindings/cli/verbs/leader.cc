// lockctl leader: who leads; handing over to another voter.
#include <memory>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/output.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"

namespace holdfast::cli {
namespace {

std::string address_of(const CellStatus& status, uint64_t id) {
  for (const NodeStatus& node : status.nodes) {
    if (node.id == id) return node.address;
  }
  return {};
}

int print(Context& context, uint64_t leader, const std::string& address) {
  if (context.globals.json) {
    context.out.line(leader_to_json(leader, address));
  } else {
    context.out.line("node " + std::to_string(leader) + " at " + printable(address) + " leads");
  }
  return kExitDone;
}

int show_leader(Context& context) {
  const CellStatus status = context.connect().status();
  const uint64_t leader = leader_of(status);
  if (leader == 0)
    throw Failure(kExitUnreachable, "unavailable",
                  "no node leads the cell at the moment: try again in a few seconds, and check "
                  "that a majority of the nodes are running and can reach each other");
  return print(context, leader, address_of(status, leader));
}

int transfer(Context& context, uint64_t to) {
  Cell cell = context.connect();
  const uint64_t leader = cell.transfer_leader(to);
  return print(context, leader, address_of(cell.status(), leader));
}

}  // namespace

void add_leader(Verbs& verbs) {
  CLI::App* group =
      verbs.add("leader", "Show the cell's leader, or transfer leadership",
                "Prints the leader's node ID and address. If the cell has no leader, lockctl\n"
                "fails with exit status 69.\n"
                "\nExample:\n"
                "  lockctl leader");
  verbs.on(group, show_leader);
  auto to = std::make_shared<uint64_t>(0);
  CLI::App* app = verbs.add_under(
      group, "transfer", "Transfer leadership to another voter",
      "Transfers leadership to the given voter, or by default to the most up-to-date\n"
      "one, and prints the new leader. Locks and leases are unaffected, and clients\n"
      "reconnect automatically. If the chosen voter is unreachable or lagging, the\n"
      "leader doesn't change and lockctl exits 1.\n"
      "\nExample:\n"
      "  lockctl leader transfer 2");
  add_count(app, "ID", *to, 1, UINT32_MAX, "The node ID of the new leader").type_name("");
  verbs.on(app, [to](Context& context) { return transfer(context, *to); });
}

}  // namespace holdfast::cli

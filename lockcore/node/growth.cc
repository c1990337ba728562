// Rejects commands that add data while the disks are nearly full. Other commands still work, so
// existing leases can be renewed and locks released.
#include <algorithm>
#include <string>
#include <variant>

#include "lockcore/node/node_state.h"

namespace holdfast::node {
namespace {

bool puts(const std::vector<locks::TxnOp>& operations) {
  return std::ranges::any_of(operations, [](const locks::TxnOp& operation) {
    return operation.kind == locks::TxnOp::Kind::kPut;
  });
}

// Registering a client doesn't count: its row is small, and releasing a lock requires a client.
bool adds_something(const locks::Body& body) {
  if (const auto* txn = std::get_if<locks::Txn>(&body)) {
    return puts(txn->then) || puts(txn->orelse);
  }
  if (const auto* value = std::get_if<locks::SetHoldValue>(&body)) return !value->value.empty();
  return locks::traits_of(body).effect == locks::Effect::kAdds;
}

}  // namespace

std::optional<base::Error> Node::State::refuse_growth(const locks::Body& body) const {
  if (!adds_something(body)) return std::nullopt;
  const paxos::Replica::Room room = replica.room();
  if (room.without.empty()) return std::nullopt;
  std::string nodes;
  for (const base::NodeId node : room.without) {
    nodes += (nodes.empty() ? "" : ", ") + std::to_string(node.value);
  }
  const bool is_one = room.without.size() == 1;
  const std::string disks = (is_one ? "the disk of node " : "the disks of nodes ") + nodes +
                            (is_one ? " is" : " are") + " nearly full: ";
  if (room.is_undecided) {
    return base::Error{
        base::ErrorCode::kUnavailable, disks + "another node is about to become the leader", {}};
  }
  return base::Error{base::ErrorCode::kResourceExhausted,
                     disks +
                         "nothing can be added (no new locks or keys) until space is freed, but "
                         "locks can be released and leases renewed",
                     {{"limit", "diskSpace"}, {"nodes", nodes}}};
}

// Rejects the commands of a batch that add data, if the disks have become nearly full since those
// commands were queued. They could otherwise use up the reserved disk space.
void Node::State::drop_growth(locks::Batch& batch, Effects& fx) {
  if (replica.room().without.empty()) return;
  std::erase_if(batch.commands, [&](const locks::Command& command) {
    const locks::OpId& op = command.op;
    // G7: don't reject a retry whose earlier copy has taken effect. It adds nothing.
    const bool is_new = table.op_state(op.client, op.number) == locks::OpState::kNew;
    if (!is_new && leader->tickets.find(op.client) == nullptr) return false;
    const std::optional<base::Error> refusal = refuse_growth(command.body);
    if (refusal) tell({op.client, op.number, *refusal}, fx);
    return refusal.has_value();
  });
}

void Node::on_space(bool is_short, base::Instant now) {
  state_->replica.on_space(is_short, now);
}

}  // namespace holdfast::node

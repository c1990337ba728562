#include "tests/sim/operator.h"

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "lockcore/base/limits.h"

namespace holdfast::sim {

uint32_t Operator::whom() {
  const base::NodeId leader = cluster_.leader();
  if (leader && random_.chance(0.9)) return static_cast<uint32_t>(leader.value - 1);
  return static_cast<uint32_t>(random_.below(cluster_.size()));
}

void Operator::ask(node::AdminRequest request, std::function<void(const CallResult&)> done) {
  cluster_.admin(whom(), request,
                 [this, request, done = std::move(done)](const CallResult& result) {
                   if (result.admin && !result.admin->error) check_done(request, *result.admin);
                   done(result);
                 });
}

void Operator::check_done(const node::AdminRequest& request, const node::AdminReply& reply) {
  if (std::holds_alternative<node::TransferLeader>(request) && !reply.leader) {
    world_.fail("an operator is told that another node leads, and nobody does");
  }
  if (is_so(request)) return;
  world_.fail("an operator is told that a membership change is done, and it isn't so");
}

// Nobody comes back who was removed, and no voter becomes a learner again.
bool Operator::is_so(const node::AdminRequest& request) const {
  const base::Config& config = cluster_.config();
  const auto is_or_was = [&config](base::NodeId node, bool voter) {
    const base::Member* member = config.find(node);
    return config.has_removed(node) || (member != nullptr && (member->voter || !voter));
  };
  if (const auto* add = std::get_if<node::AddMember>(&request)) return is_or_was(add->id, false);
  if (const auto* promote = std::get_if<node::PromoteMember>(&request)) {
    return is_or_was(promote->id, true);
  }
  const auto* remove = std::get_if<node::RemoveMember>(&request);
  return remove == nullptr || config.has_removed(remove->id);
}

void Operator::add(base::NodeId node, int64_t until_ms) {
  step(std::make_shared<Act>(Act{Act::Kind::kAdd, node, until_ms}));
}
void Operator::remove(base::NodeId node, int64_t until_ms) {
  step(std::make_shared<Act>(Act{Act::Kind::kRemove, node, until_ms}));
}
void Operator::move(base::NodeId node, int64_t until_ms) {
  step(std::make_shared<Act>(Act{Act::Kind::kMove, node, until_ms}));
}
void Operator::misplace(base::NodeId node, int64_t until_ms) {
  step(std::make_shared<Act>(Act{Act::Kind::kMisplace, node, until_ms}));
}

void Operator::raise(int64_t until_ms) {
  step(std::make_shared<Act>(Act{Act::Kind::kRaise, {}, until_ms}));
}

void Operator::transfer(base::NodeId to) {
  if (stopped_) return;
  ask(node::TransferLeader{to}, [](const CallResult&) {});
}

// What a daemon that was started with --join asks, until it is let in.
node::AddMember Operator::joining(const Machine& machine, const std::string& address) {
  const paxos::Hello hello = machine.node()->hello();
  return {machine.id(), address, hello.incarnation, hello.level};
}

// What is asked next follows from what the chosen log says, which an operator sees in `members`.
std::optional<node::AdminRequest> Operator::next_request(const Act& act) {
  if (act.kind == Act::Kind::kRaise) return node::RaiseLevel{};
  const base::Config& config = cluster_.config();
  const base::Member* member = config.find(act.node);
  Machine& machine = *cluster_.machines()[act.node.value - 1];
  const std::string address = first_address(act.node);
  switch (act.kind) {
    case Act::Kind::kRemove:
      if (member == nullptr) return std::nullopt;
      return node::RemoveMember{act.node};
    case Act::Kind::kMove:
      if (member == nullptr) return std::nullopt;
      if (random_.chance(0.2)) {  // by mistake another's address
        return node::UpdateMember{act.node,
                                  config.members[random_.below(config.members.size())].address};
      }
      return node::UpdateMember{act.node, address + std::to_string(++moves_)};
    case Act::Kind::kMisplace:
      if (member != nullptr) return node::UpdateMember{act.node, drill_address(act.node)};
      return node::AddMember{act.node, drill_address(act.node), {}, {}};
    case Act::Kind::kAdd:
    case Act::Kind::kRaise: break;
  }
  if (config.has_removed(act.node)) return std::nullopt;
  const bool empty =
      machine.up() && machine.node()->replica().founding() == base::FoundingState::kEmpty;
  // The operator may be the first to name it; the node itself says which disk it has.
  if (member == nullptr && random_.chance(0.3)) {
    return node::AddMember{act.node, address, {}, {}};
  }
  if (empty) return joining(machine, address);
  if (member != nullptr && !member->voter) return node::PromoteMember{act.node};
  return std::nullopt;
}

void Operator::step(const std::shared_ptr<Act>& act) {
  if (stopped_ || act->done || world_.now() / kMs > act->until_ms) return;
  if (auto request = next_request(*act)) {
    ask(std::move(*request), [this, act](const CallResult& result) {
      if (result.admin) on_answer(act, *result.admin);
    });
  }
  world_.after(static_cast<int64_t>(random_.between(20, 400)) * kMs, [this, act] { step(act); });
}

void Operator::on_answer(const std::shared_ptr<Act>& act, const node::AdminReply& reply) {
  if (is_refused(reply)) return;
  if (act->kind != Act::Kind::kAdd) {
    // Of those who know no more yet the level is what it should be.
    act->done = act->kind != Act::Kind::kRaise || reply.config.level == base::kFeatureLevel;
    return;
  }
  let_in(act->node, reply.config);
}

bool Operator::is_refused(const node::AdminReply& reply) {
  if (!reply.error) return false;
  refusal_ = reply.error->message;
  if (world_.tracing()) world_.trace("the operator is told: " + refusal_);
  return true;
}

// The answer is the joining node's to take.
void Operator::let_in(base::NodeId joining, const base::Config& config) {
  Machine& machine = *cluster_.machines()[joining.value - 1];
  const base::Member* member = config.find(joining);
  if (!machine.up() || member == nullptr || !member->incarnation || member->voter) return;
  machine.deliver(machine.process(),
                  [config](node::Node& node, base::Instant now, node::Effects& fx) {
                    node.on_joined(config, now, fx);
                  });
}

// -- in the end -----------------------------------------------------------------------------------

std::optional<std::string> Operator::unsettled() {
  auto wish = next_wish();
  if (maintained_) return name(maintained_) + " is down for maintenance";
  if (!wish) return std::nullopt;
  if (world_.now() >= ask_again_at_) {
    ask_again_at_ = world_.now() + 2'000 * kMs;
    ask(std::move(wish->request), [this, joins = wish->joins](const CallResult& result) {
      ask_again_at_ = world_.now();
      if (!result.admin || is_refused(*result.admin)) return;
      if (joins) let_in(joins, result.admin->config);
    });
  }
  return wish->undone + ": " + refusal_;
}

std::optional<Operator::Wish> Operator::next_wish() {
  const base::Config& config = cluster_.config();
  for (const base::Member& member : config.members) {
    const Machine& machine = *cluster_.machines()[member.id.value - 1];
    if (!machine.up() || cluster_.oracles().lives.is_stranger(member.id)) continue;
    if (machine.node()->replica().founding() == base::FoundingState::kEmpty) {
      if (machine.node()->hello().level < config.level)
        continue;  // of an older build, and has to stay outside
      return Wish{joining(machine, member.address), machine.name() + " is never let in", member.id};
    }
    if (member.voter || config.voters() >= base::kMaxCellVoters) continue;
    return Wish{node::PromoteMember{member.id}, machine.name() + " is never promoted", {}};
  }
  const base::NodeId leader = cluster_.leader();
  if (!heir_) heir_ = draw_heir(leader);
  handed_over_ |= !*heir_ || leader == *heir_;
  if (!handed_over_) {
    return Wish{node::TransferLeader{*heir_}, "nobody hands over to " + name(*heir_), {}};
  }
  if (!leaver_) {
    leaver_ = *heir_ && may_leave(leader) && random_.chance(0.5) ? leader : base::NodeId{};
  }
  // A removal that was still under way may have left it as the last voter.
  if (config.find(*leaver_) == nullptr || config.voters() == 1) return std::nullopt;
  return Wish{node::RemoveMember{*leaver_}, name(*leaver_) + ", which led, is never removed", {}};
}

// Of the other voters a majority is there.
bool Operator::may_leave(base::NodeId leader) {
  size_t others = 0, up = 0;
  for (const base::Member& member : cluster_.config().members) {
    if (!member.voter || member.id == leader) continue;
    ++others;
    up += cluster_.machines()[member.id.value - 1]->up() &&
          !cluster_.oracles().lives.is_stranger(member.id);
  }
  return up > others / 2;
}

// 0: there is nobody, or a clock still counts as one that runs wrong.
base::NodeId Operator::draw_heir(base::NodeId leader) {
  std::vector<base::NodeId> heirs;
  for (const base::Member& member : cluster_.config().members) {
    const Machine& machine = *cluster_.machines()[member.id.value - 1];
    if (!machine.up() || cluster_.oracles().lives.is_stranger(member.id)) continue;
    if (!machine.node()->replica().clock().trouble.empty()) return base::NodeId{};
    if (member.voter && member.id != leader) heirs.push_back(member.id);
  }
  if (heirs.empty()) return base::NodeId{};
  std::swap(heirs.back(), heirs[random_.below(heirs.size())]);
  // The others and the leader are a majority without one more.
  const bool has_quorum = heirs.size() > cluster_.config().voters() / 2;
  if (has_quorum && random_.chance(0.3)) maintain(heirs.front(), leader);
  return heirs.back();
}

void Operator::maintain(base::NodeId down, base::NodeId leader) {
  constexpr int64_t kPatience = 15'000 * kMs;
  Machine& machine = *cluster_.machines()[down.value - 1];
  world_.trace(machine.name() + " is down for maintenance");
  maintained_ = down;
  machine.crash();
  hand_over_from(leader, machine, world_.now() + kPatience);
}

void Operator::hand_over_from(base::NodeId leader, Machine& down, int64_t until) {
  const base::NodeId now = cluster_.leader();
  if (now && now != leader) {
    maintained_ = {};
    return down.start();
  }
  if (world_.now() > until) {
    world_.fail(name(leader) + " hands over to nobody although only " + down.name() +
                " is down: " + refusal_);
    return;
  }
  ask(node::TransferLeader{}, [this](const CallResult& result) {
    if (result.admin) is_refused(*result.admin);
  });
  world_.after(700 * kMs, [this, leader, &down, until] { hand_over_from(leader, down, until); });
}

}  // namespace holdfast::sim

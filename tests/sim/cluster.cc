#include "tests/sim/cluster.h"

#include <utility>

namespace holdfast::sim {

Cluster::Cluster(World& world, const Options& options, Beginning* beginning)
    : world_(world),
      options_(options),
      network_(world, options),
      oracles_(world, options),
      links_(world, network_, oracles_) {
  if (options.store != 0) RealStore::seed_sqlite(options.seed);
  const auto images = std::make_shared<SnapshotImages>();
  if (beginning != nullptr) {
    oracles_.begin_with(*beginning);
    model().restore_wait().begin(beginning->wait_ms, beginning->rows.policies);
  }
  for (uint32_t i = 1; i <= options.machines(); ++i) {
    const base::NodeId id{i};
    const bool is_stranger = beginning != nullptr && beginning->strangers.contains(id);
    // Who watched its cell goes on doing so.
    Oracles& oracles = is_stranger ? beginning->strangers.at(id).oracles : oracles_;
    machines_.push_back(
        std::make_unique<Machine>(world, options, oracles, network_, links_, images, id));
    links_.add(*machines_.back());
    if (is_stranger) {
      oracles_.lives.on_stranger(id);
      oracles.lives.on_heir();
      machines_.back()->put_back(std::move(beginning->strangers.at(id).disk), nullptr);
    } else if (beginning != nullptr && beginning->directories.contains(id)) {
      machines_.back()->disk().begin_with(beginning->directories.at(id));
    }
  }
  for (auto& machine : machines_) machine->start();
}

// -- calls of clients -----------------------------------------------------------------------------

// What of it is under way: its way there, and that of its answer.
struct Cluster::Call {
  uint32_t client;
  Machine& machine;
  base::AnswerKey key;
  bool here;
  Ask ask;
  CallDone done;
};

void Cluster::call(uint32_t client, uint32_t index, base::AnswerKey key, Ask ask, CallDone done,
                   bool here) {
  const auto delay = network_.delay();
  if (!delay) return;
  auto call = std::make_shared<Call>(
      Call{client, *machines_[index], key, here, std::move(ask), std::move(done)});
  world_.after(*delay, [this, call = std::move(call)] {
    Machine& machine = call->machine;
    if (!network_.client_reaches(call->client, machine.id()) || machine.deaf()) return;
    if (!machine.up()) return answer(*call, CallResult{.unreachable = true});
    machine.deliver(machine.process(), [this, call](node::Node&, base::Instant, node::Effects&) {
      auto back = [this, call](const CallResult& result) { send_back(call, result); };
      call->machine.call(call->key, call->ask, std::move(back), call->here);
    });
  });
}

void Cluster::send_back(const std::shared_ptr<Call>& call, const CallResult& result) {
  if (result.unreachable) return answer(*call, result);
  const auto delay = network_.delay();
  if (!delay) return;
  world_.after(*delay, [this, call, result = result] { answer(*call, result); });
}

// An answer needs the way back.
void Cluster::answer(const Call& call, const CallResult& result) {
  if (network_.client_hears(call.client, call.machine.id())) call.done(result);
}

void Cluster::command(uint32_t client, uint32_t index, locks::Command command, CallDone done) {
  const base::AnswerKey key{command.op.client, command.op.number};
  call(
      client, index, key,
      [&machine = *machines_[index], command = std::move(command)](
          node::Node&, node::ClientRef ref, base::Instant, node::Effects& fx) {
        machine.command(ref, command, fx);
      },
      std::move(done));
}

void Cluster::renew(uint32_t client, uint32_t index, node::RenewRequest request, CallDone done) {
  call(
      client, index, {},
      [&machine = *machines_[index], request = std::move(request)](
          node::Node&, node::ClientRef ref, base::Instant, node::Effects& fx) {
        machine.renew(ref, request, fx);
      },
      std::move(done));
}

void Cluster::read(uint32_t client, uint32_t index, bool here, CallDone done) {
  call(
      client, index, {},
      [here](node::Node& node, node::ClientRef ref, base::Instant now, node::Effects& fx) {
        here ? node.on_read_here(ref, now, fx) : node.on_read(ref, now, fx);
      },
      std::move(done), here);
}

// The operator's connections don't break.
void Cluster::admin(uint32_t index, node::AdminRequest request, CallDone done) {
  call(
      kOperator, index, {},
      [request = std::move(request)](node::Node& node, node::ClientRef ref, base::Instant now,
                                     node::Effects& fx) { node.on_admin(ref, request, now, fx); },
      std::move(done));
}

// -- what is known --------------------------------------------------------------------------------

std::optional<uint32_t> Cluster::active_node() const {
  for (uint32_t i = 0; i < machines_.size(); ++i) {
    const Machine& machine = *machines_[i];
    if (machine.up() && !machine.stands_still() && machine.node()->active()) return i;
  }
  return std::nullopt;
}

bool Cluster::is_fit(base::NodeId node) const {
  const Machine& machine = *machines_[node.value - 1];
  return machine.up() && !machine.stands_still() && !machine.disk().is_damaged() &&
         !oracles_.lives.is_stranger(node) && !oracles_.lives.has_forgotten(node);
}

// Counter-example to asking the newest membership alone: its third voter was chosen by the first
// two, and the one that led is gone before it could tell anybody.
bool Cluster::has_quorum() const {
  const auto is_there = [this](const base::Member& member) {
    return member.voter && is_fit(member.id);
  };
  const auto has_majority = [&](const base::Config& known) {
    const auto votes = std::ranges::count_if(known.members, is_there);
    return static_cast<size_t>(votes) > known.voters() / 2;
  };
  return has_majority(config()) &&
         std::ranges::all_of(config().members, [&](const base::Member& member) {
           return !is_there(member) ||
                  has_majority(machines_[member.id.value - 1]->node()->replica().config());
         });
}

bool Cluster::is_found() const {
  return std::ranges::any_of(config().members, [this](const base::Member& member) {
    const Machine& machine = *machines_[member.id.value - 1];
    const bool has_moved = member.address != first_address(member.id);
    return options_.founds(member.id) && !has_moved && machine.up() && !machine.stands_still();
  });
}

base::NodeId Cluster::leader() const {
  base::NodeId leader;
  base::Ballot highest;
  for (const auto& machine : machines_) {
    if (!machine->up()) continue;
    const paxos::Replica& replica = machine->node()->replica();
    if (replica.role() != paxos::Role::kLeader || replica.ballot() < highest) continue;
    highest = replica.ballot();
    leader = machine->id();
  }
  return leader;
}

const locks::LockTable* Cluster::table(uint32_t node) const {
  return machines_[node]->up() ? &machines_[node]->node()->table() : nullptr;
}

void Cluster::look_at_all() {
  for (auto& machine : machines_) machine->look_at_all();
}

// How far everybody is, for whoever asks why nobody leads.
std::string Cluster::standing() const {
  std::string text;
  for (const auto& machine : machines_) {
    if (!machine->up()) continue;
    const paxos::Replica& replica = machine->node()->replica();
    text += "; " + machine->name() + " of configuration " +
            std::to_string(replica.config().version.value) + " knows chosen " +
            std::to_string(replica.chosen_upto().value) + ", has applied " +
            std::to_string(machine->node()->table().meta().applied.value) + " and recorded " +
            std::to_string(machine->node()->recorded().value);
  }
  return text;
}

std::optional<std::string> Cluster::unsettled() {
  const auto active = active_node();
  if (!active) return "no leader is active although faults ended long ago" + standing();
  const locks::LockTable& leader = machines_[*active]->node()->table();
  std::optional<std::string> why;
  if (looks_.empty()) why = "faults have ended just now";
  for (const locks::PolicyInfo& policy : leader.policies()) {
    if (policy.row.by == "restore") why = "the new cell still waits for the old leases (S5)";
  }
  for (const auto& machine : machines_) {
    const bool is_member = config().find(machine->id()) != nullptr;
    if (!why) why = is_member ? unsettled(*machine, leader) : unsettled_stranger(*machine);
    if (why || !is_member || !is_fit(machine->id()) || readable_.contains(machine->id())) continue;
    if (machine->node()->replica().founding() != base::FoundingState::kFounded) continue;
    ask_to_read(static_cast<uint32_t>(machine->id().value - 1));
    why = machine->name() + " answers no reads";
  }
  looks_.push_back(leader.meta().applied);
  return why;
}

// G8: any node can answer, once it has asked who leads.
void Cluster::ask_to_read(uint32_t index) {
  read(kOperator, index, true, [this, id = machines_[index]->id()](const CallResult& result) {
    if (result.read && !result.read->error) readable_.insert(id);
  });
}

// By what it stored it would know an old copy of a peer's directory after a restart.
std::optional<base::NodeId> Cluster::unremembered_peer(const Machine& machine) const {
  for (const auto& peer : machines_) {
    const base::Member* member = config().find(peer->id());
    const bool counts = peer->id() != machine.id() && member != nullptr && member->incarnation &&
                        peer->up() && !oracles_.lives.is_stranger(peer->id()) &&
                        !oracles_.lives.has_forgotten(peer->id()) && !peer->disk().is_empty();
    if (!counts) continue;
    if (machine.disk().known_mark(peer->id()).start_count < peer->disk().start_count())
      return peer->id();
  }
  return std::nullopt;
}

// Whom it knows can tell it that the cell can do without it: the leader, or a majority.
bool Cluster::can_hear_of_removal(const Machine& machine) const {
  size_t known = 0;
  for (const base::Member& contact : machine.node()->replica().contacts()) {
    if (contact.id == leader()) return true;
    const base::Member* member = config().find(contact.id);
    known += member != nullptr && member->voter;
  }
  return known > config().voters() / 2;
}

// Who was removed ends by itself, once the cell can do without it (P9).
std::optional<std::string> Cluster::unsettled_stranger(const Machine& machine) const {
  const bool is_removed = config().has_removed(machine.id());
  if (!is_removed || !machine.up() || oracles_.lives.is_stranger(machine.id())) return {};
  // With an empty disk a founder dials the others, and a spare waits for the operator.
  const bool is_empty = machine.node()->replica().founding() == base::FoundingState::kEmpty;
  if (is_empty ? !options_.founds(machine.id()) : !can_hear_of_removal(machine)) return {};
  return machine.name() + " still runs although it was removed";
}

std::optional<std::string> Cluster::unsettled(const Machine& machine,
                                              const locks::LockTable& leader) const {
  if (oracles_.lives.is_stranger(machine.id())) return std::nullopt;
  // It was told so by a stranger, before it had joined.
  if (oracles_.lives.has_strangers() && machine.disk().is_lost()) return std::nullopt;
  // Or it was told by one that its id is removed. With an empty disk it can't know its own cell.
  if (oracles_.lives.has_strangers() && !machine.up() && machine.disk().is_empty()) return {};
  if (oracles_.lives.has_forgotten(machine.id())) {
    if (machine.up()) return machine.name() + " still runs although its disk has forgotten (P10)";
    return std::nullopt;
  }
  // Added, but it never came.
  if (!config().find(machine.id())->incarnation && !options_.founds(machine.id())) return {};
  if (!machine.up()) return machine.name() + " is down although faults ended";
  if (machine.node()->replica().founding() == base::FoundingState::kEmpty) {
    if (!options_.founds(machine.id())) return {};
    return machine.name() + " has no record of the cell that it founded (P10)";
  }
  // Those of clients that renew just now are under way. Once all founders are gone, a holder may
  // know no node to release its lock at, while another program renews the lease: its waiters wait
  // on.
  if (const auto call = machine.call_since(world_.now() - 5'000 * kMs, is_found())) {
    return machine.name() + " never answered a call: " + *call;
  }
  if (machine.is_damaged()) return machine.name() + " is still damaged (P11)";
  const locks::LockTable& table = machine.node()->table();
  // Sessions stay open, and so the log grows. With a short log that may come as snapshots alone,
  // each of them seconds old when it is installed.
  constexpr size_t kSnapshotLooks = 20;
  const base::Slot due = looks_.empty()
                             ? base::Slot{}
                             : looks_[looks_.size() - std::min(looks_.size(), kSnapshotLooks)];
  if (table.meta().applied < due) {
    return machine.name() + " stays behind: applied " + std::to_string(table.meta().applied.value) +
           " of " + std::to_string(due.value);
  }
  if (machine.disk().recorded() < due) {
    return machine.name() + " has recorded nothing since slot " +
           std::to_string(machine.disk().recorded().value);
  }
  if (const auto peer = unremembered_peer(machine)) {
    return machine.name() + " has not stored which start of " + name(*peer) + " it knows (P10)";
  }
  const bool even = table.meta().applied == leader.meta().applied;
  if (even && table.digest() != leader.digest()) return machine.name() + " has another state";
  return std::nullopt;
}

}  // namespace holdfast::sim

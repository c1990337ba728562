#include "tests/sim/injector.h"

#include <algorithm>
#include <utility>

namespace holdfast::sim {

namespace {

// What keeps nodes from measuring each other's clocks, or from leading in another's place.
bool disturbs(const Fault& fault) {
  switch (fault.kind) {
    case FaultKind::kRate:
    case FaultKind::kWall:
    case FaultKind::kRefuse:
    case FaultKind::kClientPause:
    case FaultKind::kClientFreeze:
    case FaultKind::kClientRate:
    case FaultKind::kClientLost:
    case FaultKind::kClientDeaf:
    case FaultKind::kClientCut:
    case FaultKind::kClientKill:
    case FaultKind::kClientLate:
    case FaultKind::kClientMute: return false;
    default: return true;
  }
}

}  // namespace

Injector::Injector(World& world, Cluster& cluster, Workload& workload, Faults faults)
    : world_(world),
      cluster_(cluster),
      workload_(workload),
      operator_(world, cluster),
      faults_(std::move(faults)),
      begins_at_(world.now()),
      random_(world.stream("injector")) {}

void Injector::start() {
  for (const Fault& fault : faults_) {
    world_.after(begins_at_ + fault.at_ms * kMs - world_.now(), [this, fault] {
      if (!stopped_) begin(fault);
    });
  }
}

void Injector::stop() {
  stopped_ = true;
  operator_.stop();
  world_.trace("faults end");
  cluster_.clocks().on_faults_end();
  cluster_.network().heal();
  const Machine* const stays_spoiled = lastingly_spoiled();
  for (auto& machine : cluster_.machines()) {
    machine->set_clock_factor(1);
    machine->end_disk_faults();
    machine->spoil_snapshots(machine.get() == stays_spoiled);
    const auto gone = gone_.find(machine->id());
    if (gone == gone_.end()) {
      wake(*machine);
    } else if (gone->second) {
      machine->crash();
    }
  }
  workload_.end_faults();
}

// A disk isn't healed by peace: whoever lags gets the state from another node. There must be one.
const Machine* Injector::lastingly_spoiled() const {
  const Machine* found = nullptr;
  for (const auto& machine : cluster_.machines()) {
    if (machine->is_damaged()) return nullptr;
    if (!machine->spoils_snapshots()) continue;
    if (found != nullptr) return nullptr;
    found = machine.get();
  }
  const bool has_equal = std::ranges::any_of(cluster_.machines(), [&](const auto& other) {
    return found != nullptr && other.get() != found && other->up() &&
           !gone_.contains(other->id()) &&
           other->node()->table().meta().applied >= found->disk().recorded();
  });
  return has_equal ? found : nullptr;
}

void Injector::wake(Machine& machine) {
  machine.start();
  while (machine.up() && machine.stands_still()) machine.go_on();
}

void Injector::bring_back() {
  world_.trace("who was gone comes back");
  for (const auto& [id, is_down] : std::exchange(gone_, {})) {
    wake(*cluster_.machines()[id.value - 1]);
  }
  cluster_.clocks().on_faults_end();
}

Targets Injector::present(Targets targets) {
  if (targets == kEverybody) return targets;
  if (const base::NodeId leader = cluster_.leader()) last_leader_ = leader;
  return targets == kLeader ? Targets{1} << last_leader_.value : targets;
}

void Injector::begin(Fault fault) {
  if (world_.tracing()) world_.trace("FAULT " + text_of(fault));
  fault.who = present(fault.who);
  fault.whom = present(fault.whom);
  if (disturbs(fault)) cluster_.clocks().on_disturbed(true);
  on_network(fault, true);
  on_members(fault);
  for (auto& machine : cluster_.machines()) {
    if ((fault.who >> machine->id().value & 1) != 0) on_machine(fault, *machine, true);
  }
  for (uint32_t client = 0; client < workload_.size(); ++client) {
    if ((fault.who >> client & 1) != 0) on_client(fault, client, true);
  }
  if (fault.for_ms == 0) {
    if (disturbs(fault)) cluster_.clocks().on_disturbed(false);
    return;
  }
  world_.after(fault.for_ms * kMs, [this, fault] {
    if (!stopped_) end(fault);
  });
}

void Injector::end(const Fault& fault) {
  if (world_.tracing()) world_.trace("it ends: " + text_of(fault));
  if (disturbs(fault)) cluster_.clocks().on_disturbed(false);
  on_network(fault, false);
  for (auto& machine : cluster_.machines()) {
    if ((fault.who >> machine->id().value & 1) != 0) on_machine(fault, *machine, false);
  }
  for (uint32_t client = 0; client < workload_.size(); ++client) {
    if ((fault.who >> client & 1) != 0) on_client(fault, client, false);
  }
}

// -- the network ----------------------------------------------------------------------------------

template <class Visit>
void Injector::for_each_pair(const Fault& fault, Visit visit) {
  for (auto& from : cluster_.machines()) {
    for (auto& to : cluster_.machines()) {
      const bool meant = (fault.who >> from->id().value & fault.whom >> to->id().value & 1) != 0;
      if (meant && from != to) visit(*from, *to);
    }
  }
}

void Injector::on_network(const Fault& fault, bool on) {
  Network& network = cluster_.network();
  const double share = static_cast<double>(fault.how) / 1e3;
  switch (fault.kind) {
    case FaultKind::kLoss: return network.lose(share, on);
    case FaultKind::kTwice: return network.duplicate(share, on);
    case FaultKind::kLate: return network.be_late(share, on);
    case FaultKind::kRefuse: return network.refuse(share, on);
    case FaultKind::kNarrow: return network.set_width(on ? fault.how : 0);
    case FaultKind::kFar: return network.set_distance(on ? fault.how : 0);
    case FaultKind::kClientLost:  // also of the holders, which are no part of the workload
      for (uint32_t client = 0; client < kOperator; ++client) {
        for (auto& machine : cluster_.machines()) {
          const bool meant = (fault.who >> client & fault.whom >> machine->id().value & 1) != 0;
          if (meant) network.block_client(client, machine->id(), on);
        }
      }
      return;
    case FaultKind::kClientLate:
    case FaultKind::kClientMute:
      for (auto& machine : cluster_.machines()) {
        if ((fault.whom >> machine->id().value & 1) == 0) continue;
        fault.kind == FaultKind::kClientLate ? network.delay_clients(machine->id(), fault.how, on)
                                             : network.mute_connections(machine->id(), on);
      }
      return;
    case FaultKind::kCut:
      return for_each_pair(fault, [&](Machine& from, Machine& to) {
        if (from.up()) cluster_.links().cut(from, to, fault.how == 1);
      });
    case FaultKind::kPartition:
      return for_each_pair(fault, [&](const Machine& from, const Machine& to) {
        network.block(from.id(), to.id(), on);
        network.block(to.id(), from.id(), on);
      });
    case FaultKind::kNoDial:
      return for_each_pair(fault, [&](Machine& from, Machine& to) {
        network.block_dials(from.id(), to.id(), on);
        if (on && from.up()) cluster_.links().cut(from, to, false);
      });
    case FaultKind::kDeaf:
      return for_each_pair(fault, [&](const Machine& from, const Machine& to) {
        network.block(from.id(), to.id(), on);
      });
    case FaultKind::kLarge:
      return for_each_pair(fault, [&](const Machine& from, const Machine& to) {
        network.limit(from.id(), to.id(), static_cast<size_t>(fault.how), on);
      });
    case FaultKind::kNoneOf:
      return for_each_pair(fault, [&](const Machine& from, const Machine& to) {
        network.lose_kind(from.id(), to.id(), static_cast<size_t>(fault.how), on);
      });
    case FaultKind::kLateOf:
      return for_each_pair(fault, [&](const Machine& from, const Machine& to) {
        network.delay_kind(from.id(), to.id(), static_cast<size_t>(fault.how), on);
      });
    default: return;
  }
}

// -- the operator ---------------------------------------------------------------------------------

void Injector::on_members(const Fault& fault) {
  const int64_t until_ms = begins_at_ / kMs + fault.at_ms + fault.for_ms;
  if (fault.kind == FaultKind::kTransfer && fault.who == kEverybody) return operator_.transfer({});
  if (fault.kind == FaultKind::kRaise) return operator_.raise(until_ms);
  for (auto& machine : cluster_.machines()) {
    if ((fault.who >> machine->id().value & 1) == 0) continue;
    switch (fault.kind) {
      case FaultKind::kTransfer: operator_.transfer(machine->id()); break;
      case FaultKind::kAdd: operator_.add(machine->id(), until_ms); break;
      case FaultKind::kRemove: operator_.remove(machine->id(), until_ms); break;
      case FaultKind::kMove: operator_.move(machine->id(), until_ms); break;
      case FaultKind::kDrill:
        drills_.emplace_back(world_, cluster_, machine->id(), until_ms * kMs);
        operator_.misplace(machine->id(), until_ms);
        break;
      default: return;
    }
  }
}

// -- machines -------------------------------------------------------------------------------------

void Injector::on_machine(const Fault& fault, Machine& machine, bool on) {
  machine.look_soon();  // whatever the fault breaks
  switch (fault.kind) {
    case FaultKind::kCrash: return on ? machine.crash() : machine.start();
    case FaultKind::kBuild:
      if (!on) return machine.start();
      machine.install({static_cast<uint64_t>(fault.how)});
      return machine.crash();
    case FaultKind::kCrashWithin:
      if (on) return machine.crash_within_turn(static_cast<uint32_t>(fault.how));
      return machine.start();
    case FaultKind::kGone:
      gone_[machine.id()] = fault.how == 1;
      return fault.how == 1 ? machine.crash() : machine.stand_still(false);
    case FaultKind::kCrashInstalling:
      machine.crash_installing(on);
      if (!on) machine.start();
      return;
    case FaultKind::kReplace:
      if (!on) return machine.start();
      machine.crash();
      return machine.replace_disk();
    case FaultKind::kCrashLeading: return machine.crash_leading(on);
    case FaultKind::kCrashAmid: return machine.crash_amid(static_cast<Exchange>(fault.how), on);
    case FaultKind::kStorm:
      if (on) storm(machine, world_.now() + fault.for_ms * kMs, fault.how);
      return;
    case FaultKind::kStarve:
    case FaultKind::kPause: return on ? machine.stand_still(false) : machine.go_on();
    case FaultKind::kSuspend: return on ? machine.stand_still(true) : machine.go_on();
    case FaultKind::kFreeze:
      machine.set_clock_factor(on ? 0 : 1);
      if (on) workload_.distrust_everybody();
      return on ? machine.stand_still(false) : machine.go_on();
    case FaultKind::kRate:
      if (on) workload_.distrust_everybody();
      return machine.set_clock_factor(on ? static_cast<double>(fault.how) / 1e3 : 1);
    case FaultKind::kWall: return machine.jump_wall_clock(fault.how);
    case FaultKind::kStall:
      if (on) machine.stall_disk(world_.now() + fault.for_ms * kMs);
      return;
    case FaultKind::kSlow: return machine.slow_disk(on ? fault.how : 0);
    case FaultKind::kFull:
      machine.fill_disk(on);
      if (!on) machine.start();
      return;
    case FaultKind::kWipe: return wipe(machine);
    case FaultKind::kRot: return on ? rot(fault, machine) : machine.start();
    case FaultKind::kRotAlive:
      if (fault.how == 1) return machine.spoil_snapshots(on);
      if (on) rot(fault, machine);
      return;
    case FaultKind::kPutBack:
      if (on) copy(machine, fault);
      return;
    default: return;
  }
}

void Injector::storm(Machine& machine, int64_t until, int64_t every_ms) {
  if (stopped_ || world_.now() >= until) return machine.start();
  const auto part = [this, every_ms] {
    return static_cast<int64_t>(random_.between(1, static_cast<uint64_t>(every_ms))) * kMs;
  };
  machine.crash();
  world_.after(part(), [this, &machine, until, every_ms, part] {
    machine.start();
    world_.after(part(), [this, &machine, until, every_ms] { storm(machine, until, every_ms); });
  });
}

void Injector::wipe(Machine& machine) {
  machine.crash();
  machine.wipe_disk();
  machine.start();
}

// The copy is of a directory whose owner then lives on: it starts again, or speaks with each of the
// others on a new connection, and they hear how far it has come.
void Injector::copy(Machine& machine, const Fault& fault) {
  auto copied = std::shared_ptr<Disk>(machine.disk().durable_copy());
  const bool runs_on = fault.how == 1;
  if (!runs_on) {
    machine.crash();
    machine.start();
  }
  world_.after(fault.for_ms * kMs, [this, &machine, copied, runs_on] {
    constexpr int64_t kHellos = 500 * kMs;
    if (stopped_) return;
    if (!runs_on) return put_back(machine, copied->durable_copy());
    for (auto& other : cluster_.machines()) {
      if (other->id() != machine.id()) cluster_.links().cut(machine, *other, false);
    }
    world_.after(kHellos, [this, &machine, copied] {
      if (!stopped_) put_back(machine, copied->durable_copy());
    });
  });
}

// What a majority forgot nobody can mend: only so much is damaged at any time that the others are
// one.
void Injector::rot(const Fault& fault, Machine& machine) {
  size_t damaged = 1;
  for (const auto& other : cluster_.machines()) {
    damaged += other->id() != machine.id() && other->is_damaged();
  }
  if (damaged > (cluster_.machines().size() - 1) / 2 && machine.options().many_records == 0) return;
  const bool is_real = machine.disk().is_real();
  const bool runs_on = fault.kind == FaultKind::kRotAlive;
  if (runs_on && fault.how == 2) {
    machine.damage_record();
    return mend_record(machine, machine.process());
  }
  if (runs_on && is_real) return;
  if (!runs_on) machine.crash();
  switch (fault.how) {
    case 1: return machine.damage_state();
    case 2: return machine.lose_rows();
    default: return machine.damage_log();
  }
}

// As the daemon does it: it asks now and then, until it may.
void Injector::mend_record(Machine& machine, uint64_t process) {
  const int64_t pause_ms = std::max<int64_t>(1'000, 2 * machine.options().election_ms);
  world_.after(pause_ms * kMs, [this, &machine, process] {
    if (!machine.up() || machine.process() != process) return;  // its next start sees to it
    if (machine.stands_still() || !machine.node()->replica().may_discard_state()) {
      return mend_record(machine, process);
    }
    check_others_vote(machine);
    machine.crash();
    machine.start();
  });
}

// P11: without a record it doesn't vote. Who is down it knows after a while.
void Injector::check_others_vote(const Machine& machine) {
  const int64_t known = world_.now() - 2'000 * kMs;
  if (machine.resumed_at() > known) return;
  const base::Config& config = cluster_.config();
  size_t left = 0;
  for (const auto& other : cluster_.machines()) {
    const base::Member* member = config.find(other->id());
    // Where no message is lost, it also knows which nodes have given up their records.
    const bool mends = machine.options().many_records != 0 && other->disk().is_in_doubt();
    const bool is_gone = mends || (!other->up() && other->ended_at() < known);
    left += member != nullptr && member->voter && other->id() != machine.id() && !is_gone;
  }
  if (left > config.voters() / 2) return;
  world_.fail(machine.name() + " begins its state anew, and only " + std::to_string(left) +
              " others are there to vote (P11)");
}

// P10 is best effort where a peer hasn't heard of what the copy has forgotten: then nothing is
// promised, and nothing is put back, or started again.
void Injector::put_back(Machine& machine, std::unique_ptr<Disk> copy) {
  auto is_noticed = [this, &machine](const Disk& disk) {
    if (disk.is_lost()) return true;  // by itself
    return std::ranges::all_of(cluster_.machines(), [&](const auto& other) {
      const base::PeerMark known = other->disk().known_mark(machine.id());
      return other->id() == machine.id() || known.start_count > disk.start_count() ||
             known.promised > disk.promised() || known.highest_accepted > disk.last_slot();
    });
  };
  if (!is_noticed(*copy)) return;
  machine.crash();
  machine.put_back(std::move(copy), std::move(is_noticed));
  machine.start();
}

// -- clients --------------------------------------------------------------------------------------

void Injector::on_client(const Fault& fault, uint32_t client, bool on) {
  switch (fault.kind) {
    case FaultKind::kClientPause: return workload_.stand_still(client, on);
    case FaultKind::kClientFreeze:
      workload_.set_clock_factor(client, on ? 0 : 1);
      return workload_.stand_still(client, on);
    case FaultKind::kClientRate:
      return workload_.set_clock_factor(client, on ? static_cast<double>(fault.how) / 1e3 : 1);
    case FaultKind::kClientDeaf:
      for (auto& machine : cluster_.machines()) {
        if ((fault.whom >> machine->id().value & 1) == 0) continue;
        cluster_.network().deafen_client(client, machine->id(), on);
      }
      return;
    case FaultKind::kClientCut:
      for (auto& machine : cluster_.machines()) {
        if ((fault.whom >> machine->id().value & 1) == 0) continue;
        workload_.cut(client, machine->id(), fault.how == 1);
      }
      return;
    case FaultKind::kClientKill:
      return on ? workload_.kill(client, fault.how == 1) : workload_.revive(client);
    default: return;
  }
}

}  // namespace holdfast::sim

#include "lockcore/paxos/handlers/replica_state.h"

#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

ReplicaState::ReplicaState(Options given, const base::RecoveredLog& recovered, base::Slot recorded,
                           const base::Config& recorded_config, base::Instant start)
    : options(std::move(given)),
      now(start),
      gate(recovered, options.election),
      log(options, recovered, recorded, gate),
      members(options, recovered, recorded, recorded_config),
      founding(options, recovered, members, gate),
      admission(options, recovered, founding, members, gate),
      acceptor(options, recovered, log, gate),
      timer(options),
      youth(options, start),
      roles(options, members, acceptor, gate, log, timer),
      read_index(options),
      catch_up(options),
      fetch_server(options),
      snapshot_receiver(options),
      snapshot_sender(options),
      mending(options, recovered, log, at_start),
      clocks(options),
      space(options) {
  HF_ASSERT(static_cast<bool>(options.self));
  HF_ASSERT(recovered.self == options.self);
  HF_ASSERT(options.heartbeat > base::Duration{});
  HF_ASSERT(options.election > options.heartbeat);
  at_start.fatal =
      recovered.disk_lost.empty() ? admission.check_self(at_start) : recovered.disk_lost;
  if (!at_start.fatal && founding.state() == base::FoundingState::kFounded) start_following(false);
}

void ReplicaState::start_following(bool probe_soon) {
  roles.start(probe_soon, now);
  clocks.start(now);
}

void ReplicaState::fail(std::string reason, Effects& fx) {
  if (!fx.fatal) fx.fatal = std::move(reason);
  has_failed = true;
}

void ReplicaState::check_invariants() const {
  if (has_ended()) return;
  // S3: every trimmed slot is recorded, except during a snapshot's installation or a repair.
  HF_ASSERT(log.first_retained() <= log.recorded().next() || snapshot_receiver.install_write() ||
            mends() || HF_MUTANT(votes_without_record));
  snapshot_receiver.check_invariants();
  log.check_invariants(acceptor.promised(), acceptor.highest_round());
  // P10: nothing is promised or accepted before the founding record is durable.
  HF_ASSERT(is_founded() || (!acceptor.promised() && log.last() == log.chosen_upto()));
  HF_ASSERT(!is_founded() || gate.facts().founding == base::FoundingState::kFounded);
  HF_ASSERT(gate.held() == 0 || !gate.is_durable(gate.first_held()));
  acceptor.check_invariants();
  roles.check_invariants();
  HF_ASSERT(!mends() || roles.is(Role::kFollower) || roles.is(Role::kFounding));  // P11
}

}  // namespace holdfast::paxos

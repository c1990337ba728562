#include "tests/sim/last_wait.h"

#include <string>
#include <utility>

namespace holdfast::sim {
namespace {

// Of the one who waits: so long that nothing is written of its lease meanwhile.
constexpr uint64_t kPatientTtlMs = 600'000;

}  // namespace

LastWait::LastWait(World& world, Cluster& cluster, Connections& connections, const Options& options)
    : world_(world),
      cluster_(cluster),
      connections_(connections),
      options_(options),
      random_(world.stream("last wait")),
      clock_(random_),
      beliefs_(world) {}

LastWait::~LastWait() {
  for (const auto& program : {holder_, waiter_}) {
    if (program != nullptr) program->die(true);
  }
}

std::shared_ptr<LibraryProcess> LastWait::begin_program() {
  return std::make_shared<LibraryProcess>(world_, connections_, options_, kOperator, clock_,
                                          random_.next());
}

void LastWait::acquire(const std::shared_ptr<LibraryProcess>& program, client::OpenCall open) {
  granted_ = false;
  session_ = 0;
  const client::Ref opening = program->expect([this, program](client::Outcome&& outcome) {
    const auto* opened = std::get_if<client::Opened>(&outcome);
    if (opened == nullptr) {
      return world_.fail("all is calm, and nobody can open a session: " +
                         std::get<client::Failure>(outcome).message);
    }
    client::AcquireCall call;
    call.under.session = session_ = opened->session;
    call.agent = {1};
    call.locks = {locks::LockRequest{lock_}};
    const client::Ref acquiring = program->expect([this, program](client::Outcome&& answer) {
      granted_ = std::holds_alternative<client::Granted>(answer);
      if (!granted_ && program == holder_) return;
      if (!granted_) return world_.fail("the last one who waits for a lock is refused");
      const auto hold = std::get<client::Granted>(answer).holds.at(0);
      token_ = hold->token();
      beliefs_.begin_belief(program == waiter_, lock_, hold->mode(), token_,
                            [hold, program] { return hold->left(program->now()).ns > 0; });
    });
    program->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.acquire(acquiring, call, now, fx);
    });
  });
  program->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.open(opening, open, now, fx);
  });
}

template <class IsSo>
bool LastWait::run_until(IsSo is_so, int64_t for_ms) {
  const int64_t end = world_.now() + for_ms * kMs;
  while (!world_.failed() && world_.now() < end && !is_so()) world_.run_until(world_.now() + kMs);
  return !world_.failed() && is_so();
}

void LastWait::separate(base::NodeId node, bool on) {
  for (const auto& other : cluster_.machines()) {
    if (other->id() == node) continue;
    cluster_.network().block(node, other->id(), on);
    cluster_.network().block(other->id(), node, on);
  }
}

// The leader proposes that the delay has ended, and nobody hears it. Whoever leads next counts the
// delay from its last command; and before that is over, the former one may lead again. What it
// proposed then is forgotten, and must not count.
void LastWait::change_leaders() {
  const base::NodeId former = cluster_.leader();
  separate(former, true);
  const auto has_successor = [&] { return cluster_.leader() != former && cluster_.active_node(); };
  run_until(has_successor, 10 * options_.election_ms);
  separate(former, false);
  int64_t asked_at = 0;
  const auto leads_again = [&] {
    if (granted_ || cluster_.leader() == former) return true;
    const auto active = cluster_.active_node();
    if (active && world_.now() >= asked_at + 20 * kMs) {
      asked_at = world_.now();
      cluster_.admin(*active, node::TransferLeader{former}, [](const CallResult&) {});
    }
    return false;
  };
  run_until(leads_again, static_cast<int64_t>(random_.below(1'000)));
}

void LastWait::run() {
  wait_out_expiry();
  if (!world_.failed() && options_.outlasts_stalls == 0) wait_out_force();
  if (!world_.failed() && cluster_.config().level >= base::kBoundedWorkLevel) force_unheard_grant();
}

void LastWait::wait_out_expiry() {
  world_.trace("the last wait begins");
  const auto is_granted = [this] { return granted_; };
  const auto is_delayed = [this] {
    const auto active = cluster_.active_node();
    return active && cluster_.table(*active)->next_delay_end();
  };
  const auto delay_ms = static_cast<int64_t>(random_.between(100, 2'000));
  holder_ = begin_program();
  acquire(holder_, {.ttl_ms = static_cast<uint64_t>(options_.ttl_ms),
                    .lock_delay_ms = static_cast<uint64_t>(delay_ms)});
  if (!run_until(is_granted, options_.quiet_ms)) return world_.fail("nobody gets a free lock");
  holder_->die(true);
  waiter_ = begin_program();
  acquire(waiter_, {.ttl_ms = kPatientTtlMs});
  if (!run_until(is_delayed, options_.quiet_ms)) {
    return world_.fail("a lease whose owner vanished never ends");
  }
  // The delay has begun when the leader wrote of it. When it ends, by the leader's clock, that one
  // is alone, and hasn't noticed yet.
  const int64_t written_ms = 2 * (options_.max_delay_us + options_.max_fsync_us) / 1'000;
  run_until(is_granted, delay_ms * 98 / 100 - written_ms);
  // A new client may wait a second for an endpoint that has left the cell. It needs its session
  // first, because a cell of two voters has no leader while they are separated.
  run_until([this] { return session_ != 0; }, options_.quiet_ms);
  change_leaders();
  if (!run_until(is_granted, options_.quiet_ms)) {
    world_.fail("a lock stays free although somebody waits for it");
  }
}

void LastWait::force(base::Token token) {
  const client::Ref ref = waiter_->expect([](client::Outcome&&) {});
  waiter_->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.command(ref, locks::ForceRelease{lock_, token, "stuck", "an admin"}, now, fx);
  });
}

void LastWait::wait_out_force() {
  world_.trace("the last force begins");
  const auto is_granted = [this] { return granted_; };
  const auto ttl_ms = static_cast<uint64_t>(options_.ttl_ms);
  lock_ = "last/forced";
  holder_ = begin_program();
  const bool needs_delay = cluster_.config().level < base::kForcedWaitLevel;
  acquire(holder_, {.ttl_ms = ttl_ms, .lock_delay_ms = needs_delay ? ttl_ms : 0});
  if (!run_until(is_granted, options_.quiet_ms)) return world_.fail("nobody gets a free lock");
  const base::Token token = token_;
  const auto is_taken = [this, token] {
    const auto active = cluster_.active_node();
    return active && !cluster_.table(*active)->is_current(lock_, token);
  };
  // The holder stands still as soon as it could learn of the force, or with its next renewal.
  holder_->watch(session_, [this, is_taken](const client::SessionEvent&) {
    if (is_taken()) holder_->stop();
  });
  if (random_.chance(0.7)) {
    holder_->with_core([&](client::Core& core, base::Instant now, client::Effects&) {
      core.renew_every(session_, base::Duration::from_ms(options_.ttl_ms / 20), now);
    });
  }
  acquire(waiter_, {.ttl_ms = kPatientTtlMs});
  run_until([this] { return session_ != 0; }, options_.quiet_ms);
  run_until(is_granted, static_cast<int64_t>(random_.below(ttl_ms)));

  const bool stalls_all = random_.chance(0.3);
  const int64_t stall_ms = options_.record_ms + static_cast<int64_t>(random_.below(2 * ttl_ms));
  const base::NodeId former = cluster_.leader();
  const int64_t stall_end = world_.now() + stall_ms * kMs;
  for (const auto& machine : cluster_.machines()) {
    if (stalls_all || machine->id() == former) machine->stall_disk(stall_end);
  }
  if (!stalls_all) {
    // A leader applies nothing more once it has to record a slot that its own log lacks.
    force({1});
    run_until(is_granted, options_.record_ms + options_.heartbeat_ms);
  }
  force(token);
  if (!stalls_all && !run_until(is_taken, (stall_ms - options_.record_ms) / 2)) {
    separate(former, true);
    run_until(is_taken, 10 * options_.election_ms);
    separate(former, false);
  }
  run_until(is_taken, stall_ms + options_.quiet_ms);
  if (random_.chance(0.5)) run_until(is_granted, options_.ttl_ms / 2);
  holder_->stop();
  if (!run_until(is_granted, stall_ms + 2 * options_.ttl_ms + options_.quiet_ms)) {
    world_.fail("the wait or lock-delay of a forced release never ends");
  }
  run_until([&] { return world_.now() > stall_end; }, stall_ms);
}

void LastWait::force_unheard_grant() {
  world_.trace("a grant is forced away before its caller hears of it");
  const auto is_granted = [this] { return granted_; };
  lock_ = "last/unheard";
  holder_->die(true);
  holder_ = begin_program();
  acquire(holder_, {.ttl_ms = static_cast<uint64_t>(options_.ttl_ms),
                    .ride_out = base::Duration::from_ms(options_.quiet_ms)});
  run_until([this] { return session_ != 0; }, options_.quiet_ms);
  holder_->stop();
  const auto is_held = [this] {
    const auto active = cluster_.active_node();
    return active && cluster_.table(*active)->is_held(lock_);
  };
  if (granted_ || !run_until(is_held, options_.ttl_ms)) return;
  const locks::HolderInfo unheard =
      cluster_.table(*cluster_.active_node())->describe(lock_).holders.at(0);
  force(unheard.token);
  acquire(waiter_, {.ttl_ms = kPatientTtlMs});
  // The lease outlives its session's deadline, as it would in an outage.
  for (int quarter = 0; quarter < 5; ++quarter) {
    const client::Ref ref = waiter_->expect([](client::Outcome&&) {});
    waiter_->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.renew(ref, {.lease = unheard.lease}, now, fx);
    });
    run_until([] { return false; }, options_.ttl_ms / 4);
  }
  if (!run_until(is_granted, options_.quiet_ms)) return world_.fail("nobody gets a forced lock");
  holder_->go_on();
  if (!run_until([this] { return holder_->calls() == 0; }, options_.quiet_ms)) {
    world_.fail("the acquire of a grant that was forced away never ends");
  }
}

}  // namespace holdfast::sim

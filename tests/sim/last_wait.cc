#include "tests/sim/last_wait.h"

#include <string>
#include <utility>

namespace holdfast::sim {
namespace {

constexpr const char* kLock = "last";
// Of the one who waits: so long that nothing is written of its lease meanwhile.
constexpr uint64_t kPatientTtlMs = 600'000;

}  // namespace

LastWait::LastWait(World& world, Cluster& cluster, Connections& connections, const Options& options)
    : world_(world),
      cluster_(cluster),
      connections_(connections),
      options_(options),
      random_(world.stream("last wait")),
      clock_(random_) {}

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
  const client::Ref opening = program->expect([this, program](client::Outcome&& outcome) {
    const auto* opened = std::get_if<client::Opened>(&outcome);
    if (opened == nullptr) {
      return world_.fail("all is calm, and nobody can open a session: " +
                         std::get<client::Failure>(outcome).message);
    }
    client::AcquireCall call;
    call.under.session = opened->session;
    call.agent = {1};
    call.locks = {locks::LockRequest{kLock}};
    const client::Ref acquiring = program->expect([this](client::Outcome&& answer) {
      granted_ = std::holds_alternative<client::Granted>(answer);
      if (!granted_) world_.fail("the last one who waits for a lock is refused");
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
  change_leaders();
  if (!run_until(is_granted, options_.quiet_ms)) {
    world_.fail("a lock stays free although somebody waits for it");
  }
}

}  // namespace holdfast::sim

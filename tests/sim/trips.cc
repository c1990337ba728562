#include "tests/sim/trips.h"

#include <cstdio>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "tests/sim/library/library_process.h"
#include "tests/sim/life.h"

namespace holdfast::sim {
namespace {

using client::Core;
using client::Effects;
using client::Outcome;
using client::Ref;

constexpr int64_t kOneWayMs = 20;
constexpr int64_t kCalm = 10'000 * kMs;

// A new program. Each of its steps returns when the caller would go on.
class Program {
 public:
  Program(World& world, Life& life)
      : world_(world),
        random_(world.stream("trips", static_cast<uint64_t>(world.now()))),
        clock_(random_),
        process_(std::make_shared<LibraryProcess>(world, life.workload().connections(),
                                                  life.options(), kOperator, clock_,
                                                  random_.next())) {}
  ~Program() { process_->die(false); }
  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;

  // As Cell::lock() and `lockctl run` do it.
  void first_lock() {
    call<client::Granted>([this](Core& core, Ref granted, base::Instant now, Effects& fx) {
      const Ref opened = process_->expect([this, granted](Outcome&& outcome) {
        session_ = std::get<client::Opened>(outcome).session;
        process_->with_core([&](Core& same, base::Instant later, Effects& its_fx) {
          same.acquire(granted, wish(), later, its_fx);
        });
      });
      core.open(opened, {.ttl_ms = 10'000, .owner = {}}, now, fx, wish());
    });
  }
  void lock() {
    call<client::Granted>([this](Core& core, Ref ref, base::Instant now, Effects& fx) {
      core.acquire(ref, wish(), now, fx);
    });
  }
  void release() {
    call<client::Done>([this](Core& core, Ref ref, base::Instant now, Effects& fx) {
      core.release(ref, *hold_, now, now, fx);
    });
  }
  void release_and_close() {
    process_->with_core([this](Core& core, base::Instant now, Effects& fx) {
      core.release(0, *hold_, now, now, fx);
    });
    call<client::Done>([this](Core& core, Ref ref, base::Instant now, Effects& fx) {
      core.close(ref, {session_, {}}, now, fx);
    });
  }
  void put() {
    call<locks::TxnDone>([](Core& core, Ref ref, base::Instant now, Effects& fx) {
      core.command(ref, locks::Txn{{}, {{locks::TxnOp::Kind::kPut, "key", "value", {}}}, {}}, now,
                   fx);
    });
  }
  void read() {
    call<LockInfo>([](Core& core, Ref ref, base::Instant now, Effects& fx) {
      core.read(ref, client::DescribeRequest{"x"}, now, fx);
    });
  }

 private:
  client::AcquireCall wish() const {
    client::AcquireCall call;
    call.under.session = session_;
    call.agent = {1};
    call.locks = {locks::LockRequest{"x"}};
    return call;
  }

  template <class Expected>
  void call(const std::function<void(Core&, Ref, base::Instant, Effects&)>& begin) {
    std::optional<Outcome> got;
    const Ref ref = process_->expect([&got](Outcome&& outcome) { got = std::move(outcome); });
    process_->with_core(
        [&](Core& core, base::Instant now, Effects& fx) { begin(core, ref, now, fx); });
    while (!got && !world_.failed()) world_.run_until(world_.now() + kMs);
    if (!got || !std::holds_alternative<Expected>(*got)) return world_.fail("a step has failed");
    if (const auto* granted = std::get_if<client::Granted>(&*got)) hold_ = granted->holds.at(0);
  }

  World& world_;
  base::Random random_;
  SkewedClock clock_;
  const std::shared_ptr<LibraryProcess> process_;
  client::SessionId session_ = 0;
  std::shared_ptr<client::Hold> hold_;
};

// Restarts whoever else leads.
void elect(World& world, Cluster& cluster, base::NodeId wanted) {
  for (;;) {
    world.run_until(world.now() + kCalm);
    if (cluster.leader() == wanted || world.failed()) return;
    Machine& leader = *cluster.machines().at(cluster.leader().value - 1);
    leader.crash();
    world.run_until(world.now() + kCalm);
    leader.start();
  }
}

bool count_at(base::FeatureLevel level, base::NodeId leader) {
  const uint64_t seed = leader.value;
  Options options{.seed = seed, .nodes = 3, .clients = 0};
  options.level = static_cast<int64_t>(level.value);
  options.min_delay_us = options.max_delay_us = kOneWayMs * 1'000;
  options.min_fsync_us = options.max_fsync_us = 50;
  options.short_way = 1'000;
  options.heartbeat_ms = kOneWayMs;  // so each step meets a heartbeat, and must not wait for it
  options.election_ms = 100 * kOneWayMs;
  set_limits(options);
  World world(seed, false);
  Life life(world, options, {});
  elect(world, life.cluster(), leader);
  std::printf("feature level %d, node %d leads\n", static_cast<int>(level.value),
              static_cast<int>(life.cluster().leader().value));
  bool is_kept = true;
  const auto count = [&](const char* name, Program& program, void (Program::*step)(),
                         int64_t short_way, int64_t long_way) {
    const int64_t began = world.now();
    if (!world.failed()) (program.*step)();
    const int64_t trips = (world.now() - began + kOneWayMs * kMs) / (2 * kOneWayMs * kMs);
    const int64_t promised = level >= base::kShortWayLevel ? short_way : long_way;
    std::printf("  %-32s %2d%s\n", name, static_cast<int>(trips),
                trips == promised ? "" : (", not " + std::to_string(promised)).c_str());
    is_kept &= trips == promised;
  };
  Program locker(world, life);
  count("connect, and the first lock", locker, &Program::first_lock, 4, 8);
  count("release", locker, &Program::release, 2, 2);
  count("a further lock", locker, &Program::lock, 2, 2);
  count("release, and close the session", locker, &Program::release_and_close, 2, 2);
  Program writer(world, life);
  count("connect, and the first put", writer, &Program::put, 4, 6);
  Program reader(world, life);
  count("connect, and the first read", reader, &Program::read, 4, 4);
  if (world.failed()) std::printf("%s\n", world.failure().c_str());
  return is_kept && !world.failed();
}

}  // namespace

bool count_trips() {
  bool is_kept = count_at(base::kPermitNumbersLevel, {1});
  for (uint32_t node = 1; node <= 3; ++node) is_kept &= count_at(base::kFeatureLevel, {node});
  return is_kept;
}

}  // namespace holdfast::sim

#include "tests/sim/scene.h"

#include <algorithm>

#include "lockcore/paxos/options.h"
#include "tests/sim/bad_day.h"
#include "tests/sim/schedule.h"

namespace holdfast::sim {
namespace {

class Stage {
 public:
  explicit Stage(Plan& plan)
      : plan_(plan),
        o_(plan.options),
        faults_(plan.faults),
        random_(base::Random(plan.options.seed ^ kStream).next()) {}

  void draw() {
    switch (random_.below(40)) {
      case 0: return restarts_amid_exchanges();
      case 1: return candidate_that_lags();
      case 2: return laggard_under_load();
      case 3: return several_damaged_records();
      case 4: return damage_and_members();
      case 5: return damaged_pair();
      case 6: return narrow_links();
      case 7: return two_timings();
      case 8: return shared_disk();
      case 9: return drills();
      case 10: return random_.chance(0.7) ? distant_nodes() : slow_beat();
      case 11: return random_.chance(0.5) ? handover_to_a_prober() : removed_and_wiped();
      case 12:
      case 13:
      case 14:
      case 15:
      case 16:
      case 18:
      case 19:
      case 20: return draw_bad_day(plan_, random_);
      case 17: return random_.chance(0.3) ? two_leaders_of_one_round() : void();
      default: return;
    }
  }

  // Call this last, so that the other draws don't depend on it. A short youth ends within the run.
  void draw_youth() {
    if (o_.youth_ms != 0 || !random_.chance(0.125)) return;
    o_.youth_ms = random_.chance(0.5) ? paxos::kYouthWithTls.ms_ceil() : between(500, 5'000);
  }

 private:
  static constexpr uint64_t kStream = 0x5CE7'E000'0000'0000;

  int64_t between(int64_t low, int64_t high) { return draw_between(random_, low, high); }
  static Targets node(int64_t id) { return Targets{1} << id; }
  Targets any_node() { return node(between(1, o_.nodes)); }
  int64_t end() const { return kCalmStartMs + o_.run_ms; }
  void add(Fault fault) { faults_.push_back(fault); }

  // A fast cell under a steady load, to which nothing happens but the scene.
  void clear(int64_t nodes, int64_t run_ms) {
    o_ = {.seed = o_.seed, .nodes = nodes, .locks = 16, .run_ms = run_ms, .store = o_.store};
    o_.vanish = 0;
    faults_.clear();
  }

  // Every exchange takes many messages, and a restart forgets much.
  void make_exchanges_long() {
    o_.message_bytes = between(500, 1'000);
    o_.record_ms = 5'000;
    o_.in_batch = between(1, 4);
    o_.unapplied = std::max<int64_t>(o_.unapplied, 20);
    // A node fetches as little as one slot per round trip here. The checkpoints of many short
    // leases would fill the log faster than that, even after the faults have ended.
    if (o_.clients > 10) o_.checkpoints = 0;
  }

  void restarts_amid_exchanges() {
    make_exchanges_long();
    for (int64_t kind = 0; kind <= static_cast<int64_t>(Exchange::kMembership); ++kind) {
      const int64_t at = kCalmStartMs + between(0, o_.run_ms / 2);
      if (random_.chance(0.6)) add({FaultKind::kCrashAmid, at, end() - at, kEverybody, 0, kind});
    }
  }

  // The leader dies with many slots under way, and a node that was cut off asks first.
  void candidate_that_lags() {
    clear(3, 9'000);
    make_exchanges_long();
    o_.clients = 10;
    add({FaultKind::kCrashAmid, 0, end(), kEverybody, 0, static_cast<int64_t>(Exchange::kPromise)});
    for (int64_t at = kCalmStartMs; at < end(); at += 3'000) {
      const int64_t first = between(1, 3);
      const Targets leader = node(first), lags = node(first % 3 + 1),
                    other = node((first + 1) % 3 + 1);
      const int64_t dies_at = at + between(600, 900), cut_ms = between(150, 400);
      add({FaultKind::kTransfer, at, 0, leader});
      add({FaultKind::kDeaf, dies_at - cut_ms, cut_ms, leader, lags});
      add({FaultKind::kNoneOf, dies_at - 100, 100, other, leader, kind_of(paxos::Accepted{})});
      add({FaultKind::kCrash, dies_at, 1'000, leader});
      add({FaultKind::kNoneOf, dies_at, 500, other, lags, kind_of(paxos::Probe{})});
    }
  }

  // Nodes 1 and 2 win the same round, one after the other, and only node 2's value is chosen. Node
  // 3 forgets that it is, and then has to pick between the two.
  void two_leaders_of_one_round() {
    clear(3, 5'000);
    o_.clients = 2;
    o_.record_ms = 5'000;
    const Targets rivals = node(1) | node(2);
    add({FaultKind::kTransfer, 1'000, 0, node(3)});
    add({FaultKind::kNoneOf, 2'500, 1'500, node(3), rivals, kind_of(paxos::Accept{})});
    add({FaultKind::kNoneOf, 2'500, 1'500, node(3), rivals, kind_of(paxos::Heartbeat{})});
    add({FaultKind::kNoneOf, 2'500, 2'000, node(3), rivals, kind_of(paxos::Probe{})});
    add({FaultKind::kPartition, 2'500, 2'000, node(1), node(2)});
    add({FaultKind::kNoneOf, 2'500, 2'000, node(1), node(3), kind_of(paxos::Accept{})});
    add({FaultKind::kNoneOf, 2'500, 2'000, node(3), node(1), kind_of(paxos::FetchReply{})});
    add({FaultKind::kStall, 2'600, 1'500, node(1)});
    add({FaultKind::kStall, 2'600, 1'700, node(2)});
    add({FaultKind::kNoneOf, 4'000, 2'500, node(1), node(3), kind_of(paxos::Probe{})});
    add({FaultKind::kCrash, 4'500, 2'000, node(2)});
    add({FaultKind::kCrash, 4'500, 10, node(3)});
  }

  // The log turns over several times while one snapshot is taken in.
  void laggard_under_load() {
    clear(3, 14'000);
    o_.log_slots = between(60, 100);
    o_.snapshot_ms = between(2'000, 3'000);
    o_.unapplied = o_.in_flight + 1;  // it is too far behind to accept anything
    o_.most_snapshots = 2;
    add({FaultKind::kCrash, kCalmStartMs, between(2'000, 3'000), any_node()});
  }

  // All records but one, or fewer. No process dies: it would start without its record.
  void several_damaged_records() {
    clear(random_.chance(0.5) ? 3 : 5, 6'000);
    o_.log_slots = between(40, 100);
    o_.snapshot_ms = between(0, 3'000);
    o_.many_records = 1;
    const int64_t whole = between(1, o_.nodes), spread_ms = random_.chance(0.5) ? 0 : 1'500;
    for (int64_t id = 1; id <= o_.nodes; ++id) {
      if (id == whole || random_.chance(0.1)) continue;
      add({FaultKind::kRotAlive, kCalmStartMs + 2'000 + between(0, spread_ms), 0, node(id), 0, 2});
    }
  }

  // Voters come and go while a node mends.
  void damage_and_members() {
    clear(3, 9'000);
    o_.spares = 1;
    o_.log_slots = between(40, 100);
    o_.snapshot_ms = between(500, 2'000);
    const int64_t at = kCalmStartMs + between(2'000, 3'000);
    if (random_.chance(0.5)) add({FaultKind::kAdd, at - between(0, 2'000), o_.run_ms, node(4)});
    add({FaultKind::kRot, at, between(1, 300), any_node(), 0, between(0, 2)});
    add({FaultKind::kRemove, at + between(100, 1'000), o_.run_ms, any_node()});
  }

  // One of two voters loses rows, again and again.
  void damaged_pair() {
    clear(3, 8'000);
    if (random_.chance(0.5)) make_exchanges_long();
    if (random_.chance(0.5))
      add({FaultKind::kLoss, kCalmStartMs, o_.run_ms, 0, 0, between(1, 100)});
    if (random_.chance(0.5)) add({FaultKind::kLate, kCalmStartMs, o_.run_ms, 0, 0, between(1, 50)});
    const int64_t gone = between(1, 3);
    const auto one_of_two = [&] { return node((gone + between(0, 1)) % 3 + 1); };
    add({FaultKind::kRemove, kCalmStartMs, o_.run_ms, node(gone)});
    for (int64_t at = kCalmStartMs + between(0, 2'000); at < end(); at += between(500, 3'000)) {
      add({FaultKind::kRot, at, between(1, 600), one_of_two(), 0, 2 * between(0, 1)});
      add({FaultKind::kCrash, at + between(0, 1'500), between(1, 300), one_of_two()});
    }
  }

  // The power fails under load, and then one message takes longer than an election timeout.
  void narrow_links() {
    clear(random_.chance(0.7) ? 3 : 5, 20'000);
    o_.record_ms = 1'000 * between(1, 5);
    o_.think_ms = 60;
    o_.most_leaders = 1;
    const int64_t at = kCalmStartMs + between(1'000, 4'000);
    add({FaultKind::kCrash, at, between(1, 100), kEverybody});
    add({FaultKind::kNarrow, at, end() - at, 0, 0, between(15, 125)});
  }

  // The storage under all nodes stands still, under load.
  void shared_disk() {
    clear(3, 8'000);
    o_.clients = 10;
    o_.outlasts_stalls = 1;
    const int64_t for_ms = between(700, 6'500);
    add({FaultKind::kStall, kCalmStartMs + between(500, 1'000), for_ms, kEverybody});
  }

  // As in the middle of a rolling change of the settings.
  void two_timings() {
    o_.heartbeat_ms = 50;
    o_.election_ms = 500;
    o_.hasty_election_ms = between(60, 200);
    o_.hasty = between(1, (int64_t{1} << o_.machines()) - 1);
  }

  // A round trip takes longer than the election timeout of a minority.
  void distant_nodes() {
    clear(random_.chance(0.7) ? 3 : 5, 18'000);
    o_.clients = 3;
    o_.ttl_ms = 8'000;
    o_.election_ms = between(1'500, 2'500);
    o_.hasty_election_ms = between(60, 200);
    for (int64_t left = o_.nodes / 2; left > 0; --left) {
      o_.hasty |= int64_t{1} << between(0, o_.nodes - 1);
    }
    o_.steady_ms = 3'000;
    const int64_t at = kCalmStartMs + between(500, 1'500);
    add({FaultKind::kFar, at, end() - at, 0, 0, between(100, 300)});
    add({FaultKind::kCrash, at, between(1, 100), kEverybody});
  }

  // The leader's heartbeats are further apart than the election timeout of the others.
  void slow_beat() {
    clear(3, 5'000);
    o_.clients = 1;
    o_.think_ms = 1'000;
    o_.heartbeat_ms = between(200, 400);
    o_.election_ms = 2'000;
    const int64_t slow = between(1, 3);
    o_.hasty = 7 & ~(int64_t{1} << (slow - 1));
    o_.steady_ms = 2'400;
    add({FaultKind::kTransfer, end() - 2'500, 0, node(slow)});
  }

  // A node misses its leader's messages for longer than its own timeout, but not the leader's.
  void handover_to_a_prober() {
    clear(3, 4'000);
    const int64_t first = between(1, 3), next = first % 3 + 1;
    o_.hasty = int64_t{1} << (next - 1);
    const int64_t at = kCalmStartMs + between(1'000, 2'000);
    add({FaultKind::kTransfer, kCalmStartMs, 0, node(first)});
    for (const int64_t kind : {kind_of(paxos::Heartbeat{}), kind_of(paxos::Accept{})}) {
      add({FaultKind::kNoneOf, at, 1'000, node(first), node(next), kind});
    }
    add({FaultKind::kTransfer, at + between(300, 420), 0, node(next)});
  }

  // A removed node loses its directory, and its service starts it again.
  void removed_and_wiped() {
    clear(3, 4'000);
    const Targets gone = any_node();
    add({FaultKind::kRemove, kCalmStartMs, o_.run_ms, gone});
    add({FaultKind::kWipe, kCalmStartMs + between(2'500, 3'500), 0, gone});
  }

  // Test restores run beside the cell, while members come, go and restart.
  void drills() {
    clear(3, 8'000);
    o_.spares = 2;
    o_.log_slots = between(40, 400);
    const auto anybody = [this] { return node(between(1, o_.machines())); };
    const auto sometime = [this] { return kCalmStartMs + between(0, o_.run_ms - 2'000); };
    for (int64_t left = between(1, 2); left > 0; --left) {
      const int64_t at = sometime();
      add({FaultKind::kDrill, at, end() - at, anybody()});
    }
    for (const int64_t spare : {4, 5}) {
      if (random_.chance(0.6)) add({FaultKind::kAdd, sometime(), o_.run_ms, node(spare)});
    }
    if (random_.chance(0.6)) add({FaultKind::kRemove, sometime(), o_.run_ms, anybody()});
    for (int64_t left = between(1, 4); left > 0; --left) {
      const Targets who = random_.chance(0.3) ? kEverybody : anybody();
      add({FaultKind::kCrash, sometime() + 1'000, between(1, 1'000), who});
    }
  }

  Plan& plan_;
  Options& o_;
  Faults& faults_;
  base::Random random_;
};

}  // namespace

void draw_scene(Plan& plan) {
  Stage stage(plan);
  stage.draw();
  stage.draw_youth();
  std::ranges::stable_sort(plan.faults, {}, &Fault::at_ms);
}

std::optional<Exchange> exchange_of(const paxos::Message& message) {
  const auto* promise = std::get_if<paxos::Promise>(&message);
  if (promise != nullptr && promise->next) return Exchange::kPromise;
  if (std::holds_alternative<paxos::FetchReply>(message)) return Exchange::kFetch;
  if (std::holds_alternative<paxos::SnapshotReply>(message)) return Exchange::kSnapshot;
  if (std::holds_alternative<paxos::ReadIndexQuery>(message)) return Exchange::kRead;
  const auto* accept = std::get_if<paxos::Accept>(&message);
  if (accept != nullptr && accept->entries.back().kind == base::EntryKind::kReconfigure) {
    return Exchange::kMembership;
  }
  return std::nullopt;
}

}  // namespace holdfast::sim

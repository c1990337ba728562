#include "tests/sim/bad_day.h"

#include <algorithm>

namespace holdfast::sim {
namespace {

class BadDay {
 public:
  BadDay(Plan& plan, base::Random& random)
      : o_(plan.options), faults_(plan.faults), random_(random) {}

  void draw() {
    switch (random_.below(16)) {
      case 0:
      case 1: return random_.chance(0.7) ? slow_disks() : failover_beside_laggard();
      case 2: return needed_disk_is_slow();
      case 3: return storage_stalls();
      case 4: return leaders_disk_hangs();
      case 5: return failover_beside_slow_disk();
      case 6: return election_on_slow_disks();
      case 7: return thin_links();
      case 8: return long_round_trips();
      case 10:
      case 11:
      case 12: return remote_client();
      case 13: return session_opens_on_slow_disks();
      case 14: return stray_cell();
      case 15: return failover_with_one_connection();
      default: return hung_disk_and_broken_link();
    }
  }

 private:
  static constexpr int64_t kBeginsMs = kCalmStartMs + kHoldersReadyMs;
  // A command waits for the batch before it, for its own, and for the leader's record (S1). Each
  // write may wait for the sync before it.
  static constexpr int64_t kSyncsPerAnswer = 6;

  int64_t between(int64_t low, int64_t high) { return draw_between(random_, low, high); }
  int64_t three_or_five() { return random_.chance(0.6) ? 3 : 5; }
  int64_t any_size() { return random_.chance(0.25) ? 1 : three_or_five(); }
  int64_t sync_ms() { return between(100, random_.chance(0.5) ? 1'500 : 10'000); }
  // 0 is the leader, and the others are its followers.
  Targets node(int64_t rank) const { return Targets{1} << ((leader_ + rank) % o_.nodes + 1); }

  // A cell with the default settings.
  void begin(int64_t nodes, int64_t fault_ms) {
    o_ = {.seed = o_.seed, .nodes = nodes, .clients = 1, .run_ms = kHoldersReadyMs + fault_ms};
    o_.record_ms = 1'000;
    o_.barriers = 0;
    o_.think_ms = 1'000;
    o_.holders = 5;
    o_.two_way = kAllTwoWay;
    o_.most_gap_ms = 3'000;
    leader_ = between(0, nodes - 1);
    faults_.clear();
    // The operator asks a follower now and then, so one request isn't enough.
    for (int64_t at = 1'000; at < kCalmStartMs && nodes > 1; at += 100) {
      faults_.push_back({FaultKind::kTransfer, at, 0, node(0)});
    }
  }

  // It lasts until the end.
  void add(FaultKind kind, Targets who, int64_t how = 0, int64_t after_ms = 0, Targets whom = 0) {
    const int64_t at = kBeginsMs + after_ms;
    faults_.push_back({kind, at, kCalmStartMs + o_.run_ms - at, who, whom, how});
  }

  void slow_down(Targets who, int64_t ms) {
    add(FaultKind::kSlow, who, ms);
    o_.most_gap_ms += kSyncsPerAnswer * std::max<int64_t>(0, ms - slowest_ms_);
    slowest_ms_ = std::max(slowest_ms_, ms);
  }

  // Leaves a bare majority, with the leader in it.
  void crash_minority() {
    for (int64_t rank = 1; rank <= o_.nodes / 2; ++rank) add(FaultKind::kCrash, node(rank));
  }

  void slow_disks() {
    const int64_t most_ms = sync_ms();
    begin(any_size(), 20'000 + 7 * most_ms);
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      if (random_.chance(0.7)) slow_down(node(rank), between(100, most_ms));
    }
  }

  void needed_disk_is_slow() {
    const int64_t ms = sync_ms();
    begin(any_size(), 20'000 + 7 * ms);
    o_.outlasts_stalls = 1;
    crash_minority();
    slow_down(node(0), ms);
  }

  // The leader's disk may stop a moment before the others.
  void storage_stalls() {
    const int64_t ms = between(5'000, 90'000);
    begin(any_size(), ms + 3'000);
    o_.outlasts_stalls = 1;
    o_.most_gap_ms = random_.chance(0.5) ? 0 : o_.most_gap_ms + ms;
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      faults_.push_back(
          {FaultKind::kStall, kBeginsMs + (rank == 0 ? 0 : between(0, 400)), ms, node(rank)});
    }
  }

  void leaders_disk_hangs() {
    begin(three_or_five(), 15'000);
    o_.most_gap_ms = 1'500;
    add(FaultKind::kStall, node(0));
    if (o_.nodes == 5) {
      const int64_t ms = sync_ms();
      add(FaultKind::kSlow, node(between(1, 4)), ms);
    }
  }

  // Only the followers know whether they could do without the leader.
  void hung_disk_and_broken_link() {
    begin(3, 20'000);
    const bool are_followers_apart = random_.chance(0.5);
    add(FaultKind::kPartition, node(are_followers_apart ? 2 : 0), 0, 0, node(1));
    add(FaultKind::kStall, node(0), 0, 3'000);
    o_.outlasts_stalls = are_followers_apart ? 1 : 0;
    o_.most_gap_ms = are_followers_apart ? 0 : 5'000;
  }

  void failover_beside_slow_disk() {
    begin(three_or_five(), 20'000);
    slow_down(node(1), between(500, 1'000));
    if (o_.nodes == 5 && random_.chance(0.7)) add(FaultKind::kCrash, node(2));
    const int64_t after_ms = between(0, 4'000);
    add(random_.chance(0.7) ? FaultKind::kCrash : FaultKind::kPause, node(0), 0, after_ms);
  }

  // A follower returns just before the leader dies, and would need longer than a TTL to catch up.
  void failover_beside_laggard() {
    begin(3, 35'000);
    o_.bulk_writes = 1;
    o_.message_bytes = 64 * 1024;  // on a real link, votes pass a long FetchReply
    o_.most_gap_ms = 20'000;
    add(FaultKind::kNarrow, 0, 250);
    faults_.push_back({FaultKind::kCrash, kBeginsMs, 15'000, node(1)});
    add(FaultKind::kCrash, node(0), 0, 15'000 + between(200, 1'000));
  }

  // The election outlasts every short lease, but it must end.
  void election_on_slow_disks() {
    const bool are_alike = random_.chance(0.5);
    const int64_t most_ms = between(are_alike ? 7'000 : 1'500, 10'000);
    begin(three_or_five(), 10'000 + 14 * most_ms);
    o_.holders = 0;
    if (are_alike) slow_down(kEverybody, most_ms);
    for (int64_t rank = 0; rank < o_.nodes && !are_alike; ++rank) {
      if (random_.chance(0.7)) slow_down(node(rank), between(most_ms / 2, most_ms));
    }
    o_.most_gap_ms *= 2;
    const int64_t down_ms = random_.chance(0.7) ? between(50, 2 * most_ms) : o_.run_ms;
    faults_.push_back({FaultKind::kCrash, kBeginsMs + between(0, 2'000), down_ms, node(0)});
  }

  // 1 to 2 Mbit/s, and a client that writes more than that.
  void thin_links() {
    begin(three_or_five(), 40'000);
    o_.bulk_writes = between(20, 40);
    o_.most_gap_ms = 20'000;  // twice kMaxBytesInFlight may be ahead of a command
    add(FaultKind::kNarrow, 0, between(125, 250));
    if (random_.chance(0.3)) crash_minority();
    if (random_.chance(0.4)) slow_down(kEverybody, between(100, 4'000));
  }

  // Of each two nodes, only one can dial the other.
  void failover_with_one_connection() {
    begin(three_or_five(), 20'000);
    for (int64_t one = 0; one < o_.nodes; ++one) {
      for (int64_t other = 0; other < one; ++other) {
        const bool is_up = random_.chance(0.5);
        add(FaultKind::kNoDial, node(is_up ? other : one), 0, between(0, 2'000),
            node(is_up ? one : other));
      }
    }
    faults_.push_back({FaultKind::kCrash, kBeginsMs + 2'000, between(1, 1'000), node(1)});
    if (o_.nodes == 5) add(FaultKind::kCrash, node(2));
    add(random_.chance(0.7) ? FaultKind::kCrash : FaultKind::kPause, node(0), 0, 5'000);
  }

  void long_round_trips() {
    begin(three_or_five(), 30'000);
    const int64_t one_way_ms = between(150, 500);
    o_.most_gap_ms += 10 * one_way_ms;
    add(FaultKind::kFar, 0, one_way_ms);
    if (random_.chance(0.5)) add(FaultKind::kCrash, kLeader, 0, between(12'000, 16'000));
  }

  // 1 to 2 Mbit/s between one program and the cell, and round trips of up to 1 s.
  void remote_client() {
    const bool is_hidden = random_.chance(0.25);
    begin(three_or_five(), is_hidden ? 90'000 : 40'000);
    o_.holders = 0;
    o_.most_gap_ms = 0;
    o_.remote_width = between(125, 250);
    o_.remote_ms = between(0, random_.chance(0.5) ? 20 : 500);
    o_.remote_hidden = is_hidden ? 1 : 0;
    o_.remote_holds = random_.chance(0.75) ? 1 : 0;
    if (!is_hidden && random_.chance(0.5)) o_.remote_writes = between(1, 6);
    if (o_.remote_writes == 0 || random_.chance(0.3)) o_.remote_reads = between(2, 3);
    if (is_hidden || random_.chance(0.3)) return;
    const int64_t after_ms = between(8'000, 20'000);
    add(random_.chance(0.25) ? FaultKind::kCrash : FaultKind::kPause, node(0), 0, after_ms);
  }

  // The answer to the open may come after the whole TTL.
  void session_opens_on_slow_disks() {
    const int64_t ms = between(3'000, 10'000);
    begin(any_size(), 5'000 + 3 * kSyncsPerAnswer * ms);
    o_.holders = 0;
    o_.late_holders = 1;
    crash_minority();
    slow_down(node(0), ms);
  }

  // A follower's machine is set up anew as a cell of one. Then the leader is away for a moment.
  void stray_cell() {
    begin(three_or_five(), 12'000);
    o_.stray = (leader_ + 1) % o_.nodes + 1;
    o_.most_gap_ms += 2'000;
    add(FaultKind::kCrash, node(1));
    faults_.push_back({random_.chance(0.7) ? FaultKind::kCrash : FaultKind::kPause,
                       kBeginsMs + between(1'000, 5'000), between(50, 2'000), node(0)});
  }

  Options& o_;
  Faults& faults_;
  base::Random& random_;
  int64_t leader_ = 0;
  int64_t slowest_ms_ = 0;
};

}  // namespace

void draw_bad_day(Plan& plan, base::Random& random) {
  BadDay(plan, random).draw();
}

}  // namespace holdfast::sim

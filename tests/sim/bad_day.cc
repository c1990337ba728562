#include "tests/sim/bad_day.h"

#include <algorithm>
#include <array>

#include "lockcore/paxos/options.h"
#include "tests/sim/promises.h"

namespace holdfast::sim {
namespace {

class BadDay {
 public:
  BadDay(Plan& plan, base::Random& random)
      : o_(plan.options), faults_(plan.faults), random_(random) {}

  void draw() {
    // These scenes need programs of their own, or an exact order of events.
    switch (random_.below(36)) {
      case 0: return failover_beside_laggard();
      case 1:
      case 2:
      case 3:
      case 4: return remote_client();
      case 5: return random_.chance(0.6) ? session_opens_on_slow_disks() : job_gives_up();
      case 6: return random_.chance(0.6) ? stray_cell() : restart_beside_stray_cell();
      default: free_draw();
    }
    // Drawn last, so that most seeds keep the plans by which they find the planted bugs.
    const uint64_t of_clients = random_.below(30);
    if (of_clients < 4) return late_at_any_ttl();
    if (of_clients < 5) return dead_connections();
    if (of_clients < 10) return late_answers();
    if (of_clients < 12) return late_failover();
    if (of_clients < 15) return membership_change();
    if (of_clients < 16) return random_.chance(0.6) ? dead_relay() : relaying_leader_freezes();
    if (of_clients < 17) return far_failover();
    if (of_clients < 18) return late_relay();
    if (of_clients < 19) return failure_behind_balancer();
    if (of_clients < 20) return stall_on_busy_host();
    if (of_clients < 21 && random_.chance(0.5)) return second_blip();
    if (of_clients == 21) return cut_off_behind_balancer();
    if (of_clients == 22) random_.chance(0.8) ? failover_after_restarts() : older_voter_hangs();
  }

 private:
  static constexpr int64_t kBeginsMs = kCalmStartMs + kHoldersReadyMs;
  static constexpr int64_t kForGoodMs = 1'000'000;

  int64_t between(int64_t low, int64_t high) { return draw_between(random_, low, high); }
  int64_t three_or_five() { return random_.chance(0.6) ? 3 : 5; }
  int64_t any_size() { return random_.chance(0.25) ? 1 : three_or_five(); }
  // 0 is the leader, and the others are its followers.
  Targets node(int64_t rank) const { return Targets{1} << ((leader_ + rank) % o_.nodes + 1); }

  // A cell with the default settings.
  void begin(int64_t nodes, int64_t fault_ms) {
    o_ = {.seed = o_.seed, .nodes = nodes, .clients = 1, .run_ms = kHoldersReadyMs + fault_ms};
    o_.record_ms = 1'000;
    o_.barriers = 0;
    o_.think_ms = 1'000;
    o_.holders = 5;
    o_.most_gap_ms = 3'000;
    leader_ = between(0, nodes - 1);
    faults_.clear();
    // The operator asks a follower now and then, so one request isn't enough.
    for (int64_t at = 1'000; at < kCalmStartMs && nodes > 1; at += 100) {
      faults_.push_back({FaultKind::kTransfer, at, 0, node(0)});
    }
  }

  // Without `for_ms` it lasts until the end. The injector can't nest two faults of one disk or
  // process, so such nodes are left out.
  void add(FaultKind kind, Targets who, int64_t how = 0, int64_t after_ms = 0, Targets whom = 0,
           int64_t for_ms = kForGoodMs) {
    const auto group = [](FaultKind of) {
      return of == FaultKind::kPause ? FaultKind::kCrash : of;
    };
    const int64_t at = kBeginsMs + after_ms;
    for (const Fault& other : faults_) {
      const bool overlaps = other.at_ms <= at + for_ms && at <= other.at_ms + other.for_ms;
      if (!overlaps || whom != 0 || group(other.kind) != group(kind)) continue;
      who &= ~other.who;
      if (who == 0) return;
    }
    faults_.push_back({kind, at, for_ms, who, whom, how});
  }

  // -- the free draw

  void free_draw() {
    using Draw = void (BadDay::*)();
    constexpr std::array<Draw, 7> kOfDisks{
        &BadDay::slow_disks,    &BadDay::slow_disks, &BadDay::slow_disks, &BadDay::stalled_disks,
        &BadDay::stalled_disks, &BadDay::hung_disk,  &BadDay::hiccups};
    constexpr std::array<Draw, 15> kOthers{&BadDay::blips,
                                           &BadDay::blips,
                                           &BadDay::blips,
                                           &BadDay::node_away,
                                           &BadDay::node_away,
                                           &BadDay::node_away,
                                           &BadDay::node_away,
                                           &BadDay::broken_link,
                                           &BadDay::broken_link,
                                           &BadDay::one_way_dials,
                                           &BadDay::long_round_trips,
                                           &BadDay::long_round_trips,
                                           &BadDay::thin_links,
                                           &BadDay::clients_cut_off,
                                           &BadDay::clients_cut_off};
    begin(random_.chance(0.05) ? 1 : three_or_five(), 30'000);
    o_.dead_holder = 1;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    // In an idle cell, no node knows that its disk is slow.
    if (random_.chance(0.25)) {
      o_.most_gap_ms = 0;
      o_.think_ms = 5'000;
    }
    const int64_t count = between(2, 3);
    for (int64_t i = 0; i < count; ++i) {
      const bool is_of_disks = o_.nodes == 1 || random_.chance(i == 0 ? 0.7 : 0.15);
      const size_t which = random_.below(is_of_disks ? kOfDisks.size() : kOthers.size());
      (this->*(is_of_disks ? kOfDisks[which] : kOthers[which]))();
      after_ms_ = between(0, 5'000);
    }
  }

  Targets one_node() { return node(random_.chance(0.6) ? 0 : between(0, o_.nodes - 1)); }
  Targets some_nodes(double chance_of_each) {
    Targets nodes = one_node();
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      if (random_.chance(chance_of_each)) nodes |= node(rank);
    }
    return nodes;
  }
  Targets some_disks() { return some_nodes(random_.chance(0.6) ? 1 : 0.3); }
  void last_at_least(int64_t ms) {
    o_.run_ms = std::max(o_.run_ms, kHoldersReadyMs + after_ms_ + ms);
  }

  void slow_disks() {
    const int64_t most_ms = between(100, random_.chance(0.3) ? 1'500 : 10'000);
    const int64_t least_ms = random_.chance(0.6) ? most_ms : 100;
    const Targets who = some_disks();
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      if ((who & node(rank)) == 0) continue;
      add(FaultKind::kSlow, node(rank), between(least_ms, most_ms), after_ms_);
    }
    last_at_least(10'000 + 16 * most_ms);  // for an election and a grant
  }

  // The leader's disk may stop a moment before the others.
  void stalled_disks() {
    const int64_t ms = between(5'000, random_.chance(0.5) ? 20'000 : 90'000);
    const int64_t lag_ms = between(0, 2'500);
    const Targets who = some_disks();
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      if ((who & node(rank)) == 0) continue;
      add(FaultKind::kStall, node(rank), 0, after_ms_ + (rank == 0 ? 0 : lag_ms), 0, ms);
    }
    last_at_least(ms + 8'000);
  }

  void hung_disk() { add(FaultKind::kStall, one_node(), 0, after_ms_); }

  // One disk after the other.
  void hiccups() {
    const int64_t ms = between(600, 2'900);
    const int64_t every_ms = ms + between(200, 2'000);
    for (int64_t i = 0; after_ms_ + i * every_ms < o_.run_ms; ++i) {
      add(FaultKind::kStall, node(i), 0, after_ms_ + i * every_ms, 0, ms);
    }
  }

  // Of the whole network or of one node's port, once or again and again.
  void blips() {
    const Targets who = random_.chance(0.5) ? kEverybody : one_node();
    const bool hits_clients = random_.chance(0.5);
    const int64_t ms = between(400, 2'500);
    const int64_t every_ms = random_.chance(0.5) ? kForGoodMs : ms + between(2'000, 8'000);
    for (int64_t at = after_ms_; at < o_.run_ms; at += every_ms) {
      add(FaultKind::kPartition, who, 0, at, kEverybody, ms);
      if (hits_clients) add(FaultKind::kClientLost, kEverybody, 0, at, who, ms);
    }
  }

  void node_away() {
    const FaultKind kind = random_.chance(0.7) ? FaultKind::kCrash : FaultKind::kPause;
    const int64_t ms = random_.chance(0.5) ? kForGoodMs : between(50, 12'000);
    add(kind, one_node(), 0, after_ms_, 0, ms);
  }

  // Among five nodes, one may lose two links.
  void broken_link() {
    const int64_t rank = random_.chance(0.3) ? 0 : between(0, o_.nodes - 1);
    Targets others = 0;
    for (int64_t i = 0; i < o_.nodes / 2; ++i) others |= node(rank + between(1, o_.nodes - 1));
    add(FaultKind::kPartition, node(rank), 0, after_ms_, others);
  }

  // Of each two nodes, only one can dial the other.
  void one_way_dials() {
    if (std::ranges::count(faults_, FaultKind::kNoDial, &Fault::kind) != 0) return;
    for (int64_t one = 0; one < o_.nodes; ++one) {
      for (int64_t other = 0; other < one; ++other) {
        const bool is_up = random_.chance(0.5);
        add(FaultKind::kNoDial, node(is_up ? other : one), 0, after_ms_, node(is_up ? one : other));
      }
    }
  }

  void long_round_trips() { add(FaultKind::kFar, 0, between(250, 490), after_ms_); }

  // 1 to 2 Mbit/s, and a client that writes more than that. The links are thin before it begins.
  void thin_links() {
    o_.bulk_writes = between(20, 40);
    add(FaultKind::kNarrow, 0, between(125, 250));
    last_at_least(40'000);
  }

  // A round trip may take 0.6 of the time that a renewal gives. `of_link_ms`: it took that before.
  int64_t sudden_delay_ms(int64_t ttl_ms, int64_t of_link_ms = 0) {
    const int64_t most_ms = ttl_ms * (1'000 - 2 * base::kDriftPerMille) * 6 / 10'000 - of_link_ms;
    return random_.chance(0.3) ? most_ms : between(most_ms / 5, most_ms);
  }

  // Between the programs and the leader, or all nodes.
  void late_answers() {
    const int64_t ttl_ms =
        o_.holder_ttl_ms != 0 ? o_.holder_ttl_ms : static_cast<int64_t>(base::kDefaultLeaseTtlMs);
    const Targets late = random_.chance(0.5) ? kEverybody : node(0);
    const int64_t ms = sudden_delay_ms(ttl_ms);
    const int64_t for_ms = random_.chance(0.7) ? kForGoodMs : between(500, 2 * ttl_ms);
    add(FaultKind::kClientLate, kEverybody, ms, after_ms_, late, for_ms);
  }

  // The cut may run through the cell too, so that some followers are on the clients' side.
  void clients_cut_off() {
    const Targets lost = some_nodes(0.1);
    add(FaultKind::kClientLost, kEverybody, 0, after_ms_, lost);
    if (random_.chance(0.5)) {
      add(FaultKind::kPartition, node(between(1, o_.nodes - 1)), 0, after_ms_, lost);
    }
  }

  // -- the scenes

  // Holders with this TTL, who may have to reach the leader through a relay for a while already.
  void begin_at_any_ttl(int64_t least_ttl_ms) {
    const bool is_relayed = random_.chance(0.4);
    const int64_t ttl_ms = between(least_ttl_ms, random_.chance(0.7) ? 10'000 : 30'000);
    begin_with_ttl(ttl_ms, is_relayed);
  }

  void begin_with_ttl(int64_t ttl_ms, bool is_relayed) {
    after_ms_ = between(0, ttl_ms) + (is_relayed ? ttl_ms + 8'000 : 0);
    begin(is_relayed ? three_or_five() : any_size(), after_ms_ + 3 * ttl_ms);
    o_.holder_ttl_ms = ttl_ms;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // see Holders::stop()
    if (is_relayed) add(FaultKind::kClientLost, kEverybody, 0, 0, node(0));
  }

  void late_at_any_ttl() {
    begin_at_any_ttl(2'000);
    late_answers();
    o_.aliases = between(0, 1);
  }

  // A firewall forgets its connections. That excuses no loss.
  void dead_connections() {
    begin_at_any_ttl(8'000);  // unless another node names the leader, the client waits 3 s
    o_.most_gap_ms = 12'000;  // the busy program has a long lease, and is in no hurry
    add(FaultKind::kClientMute, kEverybody, 0, after_ms_,
        random_.chance(0.5) ? kEverybody : node(0));
  }

  // The same at its worst: the TTL is short, and the connections to all relays are dead too.
  void dead_relay() {
    begin_with_ttl(between(8'000, 8'500), /*is_relayed=*/true);
    o_.most_gap_ms = 12'000;
    add(FaultKind::kClientMute, kEverybody, 0, after_ms_, kEverybody);
  }

  // The holders connect to the followers through the leader, which freezes after the partition has
  // healed. Their TTL is too short to wait for those connections to time out.
  void relaying_leader_freezes() {
    begin(3, 12'000);
    o_.holder_ttl_ms = between(4'000, 5'000);
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // see Holders::stop()
    faults_.push_back({FaultKind::kClientLost, kCalmStartMs, kHoldersReadyMs + 1'000, kEverybody,
                       node(1) | node(2)});
    add(FaultKind::kPause, node(0), 0, 2'500);
  }

  // A waiter needs a new relayed connection, which takes longer than an ordinary dial may.
  void late_relay() {
    begin(three_or_five(), 55'000);
    o_.dead_holder = 1;
    o_.most_gap_ms = 0;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    add(FaultKind::kClientLost, kEverybody, 0, 0, node(0));
    const int64_t ms = between(4'000, 6'400);
    add(FaultKind::kClientLate, kEverybody, ms, between(0, 2'000), kEverybody);
  }

  // A node fails, and a load balancer routes up to five of a holder's reconnects to it.
  void failure_behind_balancer() {
    constexpr auto kTtlMs = static_cast<int64_t>(base::kDefaultLeaseTtlMs);
    begin(three_or_five(), 3 * kTtlMs);
    o_.holder_ttl_ms = kTtlMs;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // see Holders::stop()
    o_.balancer_streak = between(1, 6);
    // The busy program's deadlines are far away, so each of its attempts waits for a timeout. Its
    // delay has a bound only if the first one succeeds.
    o_.most_gap_ms = o_.balancer_streak == 1 ? 12'000 : 0;
    const int64_t after_ms = between(0, kTtlMs);
    const Targets failed = one_node();
    add(FaultKind::kPause, failed, 0, after_ms);
    // The balancer forwards packets, so nothing accepts a connection to a dead host.
    const bool is_host_dead = random_.chance(0.5);
    if (is_host_dead) add(FaultKind::kClientLost, kEverybody, 0, after_ms, failed);
  }

  // A node is cut off from its peers but not from the load balancer, which routes up to four of a
  // holder's reconnects to it.
  void cut_off_behind_balancer() {
    constexpr auto kTtlMs = static_cast<int64_t>(base::kDefaultLeaseTtlMs);
    begin(three_or_five(), 3 * kTtlMs);
    o_.holder_ttl_ms = kTtlMs;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // see Holders::stop()
    o_.balancer_streak = between(1, 5);
    o_.most_gap_ms = o_.balancer_streak == 1 ? 12'000 : 0;  // as in failure_behind_balancer()
    const int64_t after_ms = between(0, kTtlMs);
    add(FaultKind::kPartition, one_node(), 0, after_ms, kEverybody);
  }

  // The leader fails while responses are up to a fifth of the TTL late.
  void late_failover() {
    constexpr auto kTtlMs = static_cast<int64_t>(base::kDefaultLeaseTtlMs);
    begin(three_or_five(), 4 * kTtlMs);
    o_.holder_ttl_ms = kTtlMs;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // see Holders::stop()
    const int64_t ms = random_.chance(0.5) ? kTtlMs / 5 : between(kTtlMs / 10, kTtlMs / 5);
    const int64_t late_after_ms = between(0, kTtlMs);
    add(FaultKind::kClientLate, kEverybody, ms, late_after_ms, kEverybody);
    const FaultKind kind = random_.chance(0.5) ? FaultKind::kCrash : FaultKind::kPause;
    add(kind, node(0), 0, between(0, 2 * kTtlMs));
  }

  // The leader is paused, and round trips grow to almost a second before a follower probes.
  void far_failover() {
    begin(three_or_five(), 20'000);
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    const int64_t paused_after_ms = between(0, 4'000);
    const int64_t far_after_ms = paused_after_ms + between(0, 400);
    const int64_t delay_ms = between(400, 490);
    add(FaultKind::kPause, node(0), 0, paused_after_ms);
    add(FaultKind::kFar, 0, delay_ms, far_after_ms);
  }

  // Restarts the first `count` followers one by one, as a rolling upgrade does. Then the leader
  // fails, while all nodes are young.
  void restart_and_fail_over(int64_t nodes, int64_t count) {
    constexpr int64_t kRestartEveryMs = 3'000;
    begin(nodes, count * kRestartEveryMs + 12'000);
    o_.youth_ms = paxos::kYouthWithTls.ms_ceil();
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    for (int64_t i = 0; i < count; ++i) {
      add(FaultKind::kCrash, node(1 + i), 0, i * kRestartEveryMs, 0, between(50, 500));
    }
    const FaultKind kind = random_.chance(0.3) ? FaultKind::kCrash : FaultKind::kPause;
    add(kind, node(0), 0, count * kRestartEveryMs + between(0, 1'000));
  }

  void failover_after_restarts() {
    restart_and_fail_over(3, between(0, 2));
    o_.clean_failover = 1;
  }

  // The only follower that hasn't restarted can't lead, so one of those that yield to it must.
  void older_voter_hangs() {
    restart_and_fail_over(5, 3);
    add(FaultKind::kStall, node(4));
  }

  // The leader's ticks are late again and again. It must resign if its disk hangs, and stay if the
  // disk only has a hiccup.
  void stall_on_busy_host() {
    begin(three_or_five(), 30'000);
    o_.dead_holder = 1;
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    const int64_t starved_ms = between(110, 160);
    const int64_t every_ms = between(1'000, 2'500);
    for (int64_t at = 0; at < o_.run_ms; at += every_ms) {
      add(FaultKind::kStarve, node(0), 0, at, 0, starved_ms);
    }
    const int64_t stalled_ms = random_.chance(0.75) ? kForGoodMs : between(600, 2'900);
    add(FaultKind::kStall, node(0), 0, between(0, 5'000), 0, stalled_ms);
    for (int64_t rank = 1; rank < o_.nodes; ++rank) {
      add(FaultKind::kSlow, node(rank), between(20, 120));
    }
  }

  // While every disk hangs, a distant leader is cut off again at about the moment when it resumes.
  void second_blip() {
    begin(three_or_five(), 25'000);
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    const int64_t delay_ms = between(100, 200);
    const int64_t cut_ms = between(800, 1'500);
    const int64_t cut_after_ms = 3'000;
    const int64_t gap_ms = between(2 * delay_ms, 5 * delay_ms);
    add(FaultKind::kFar, 0, delay_ms);
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      add(FaultKind::kStall, node(rank), 0, 1'000, 0, 15'000);
    }
    add(FaultKind::kPartition, node(0), 0, cut_after_ms, kEverybody, cut_ms);
    add(FaultKind::kPartition, node(0), 0, cut_after_ms + cut_ms + gap_ms, kEverybody, cut_ms);
  }

  // The operator removes a voter or adds one, while disks hang or are slow and a node may be down.
  void membership_change() {
    const int64_t slow_ms = random_.chance(0.3) ? between(100, 6'000) : 0;
    begin(three_or_five(), 30'000 + 60 * slow_ms);
    o_.quiet_ms += base::kMinCheckpointTtlMs;  // the long lease may be lost, and must then expire
    o_.holder_ttl_ms = static_cast<int64_t>(base::kDefaultLeaseTtlMs);
    o_.spares = between(0, 1);
    const Targets spare = o_.spares != 0 ? Targets{1} << (o_.nodes + 1) : 0;
    const int64_t asked_after_ms = between(1'000, random_.chance(0.5) ? 3'000 : 12'000);
    if (slow_ms != 0) {
      const Targets slow = some_disks();
      add(FaultKind::kSlow, slow | (random_.chance(0.7) ? spare : 0), slow_ms);
    } else if (spare != 0 && random_.chance(0.6)) {
      add(FaultKind::kStall, spare, 0, asked_after_ms + between(0, 500));  // it may have joined
    } else {
      add(FaultKind::kStall, one_node());
    }
    for (int64_t rank = 1; rank <= o_.nodes / 2; ++rank) {
      if (random_.chance(0.35)) add(FaultKind::kCrash, node(rank));
    }
    const Targets who = spare != 0 ? spare : node(between(0, o_.nodes - 1));
    add(spare != 0 ? FaultKind::kAdd : FaultKind::kRemove, who, 0, asked_after_ms);
    // If the cell only renews leases, no write reveals a hung disk before the request.
    const bool is_idle = random_.chance(0.5);
    if (is_idle) o_.clients = o_.most_gap_ms = 0;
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
    if (is_hidden) return;
    if (random_.chance(0.3)) {
      if (random_.chance(0.3)) return;
      const int64_t ms = sudden_delay_ms(base::kDefaultLeaseTtlMs, 2 * o_.remote_ms + 300);
      const int64_t has_lifeline_ms = between(15'000, 20'000);
      return add(FaultKind::kClientLate, kEverybody, ms, has_lifeline_ms, kEverybody);
    }
    const int64_t after_ms = between(8'000, 20'000);
    add(random_.chance(0.25) ? FaultKind::kCrash : FaultKind::kPause, node(0), 0, after_ms);
  }

  // The answer to the open may come after the whole TTL.
  void session_opens_on_slow_disks() {
    const int64_t ms = between(3'000, 10'000);
    begin(any_size(), 5'000 + 3 * kSyncsPerAnswer * ms);
    o_.holders = 0;
    o_.late_holders = 1;
    o_.short_way = between(0, 1) * 1'000;
    for (int64_t rank = 1; rank <= o_.nodes / 2; ++rank) add(FaultKind::kCrash, node(rank));
    add(FaultKind::kSlow, node(0), ms);
  }

  // A follower's machine is set up anew as a cell of one. Then the leader is away for a moment.
  void stray_cell() {
    begin(three_or_five(), 12'000);
    o_.stray = (leader_ + 1) % o_.nodes + 1;
    add(FaultKind::kCrash, node(1));
    faults_.push_back({random_.chance(0.7) ? FaultKind::kCrash : FaultKind::kPause,
                       kBeginsMs + between(1'000, 5'000), between(50, 2'000), node(0)});
  }

  // The true nodes refuse connections for a while.
  void restart_beside_stray_cell() {
    begin(three_or_five(), 12'000);
    o_.stray = (leader_ + 1) % o_.nodes + 1;
    o_.returners = 1;
    o_.holders = o_.most_gap_ms = 0;
    add(FaultKind::kCrash, node(1));
    for (int64_t rank = 2; rank <= o_.nodes; ++rank) {
      faults_.push_back({FaultKind::kCrash, kBeginsMs + 1'000, between(3'000, 8'000), node(rank)});
    }
  }

  // The stall outlasts the job.
  void job_gives_up() {
    const int64_t ms = between(7'000, 20'000);
    begin(any_size(), ms + 5'000);
    o_.holders = o_.most_gap_ms = 0;
    o_.late_holders = o_.quitter = 1;
    o_.short_way = 1'000;
    for (int64_t rank = 0; rank < o_.nodes; ++rank) {
      faults_.push_back({FaultKind::kStall, kBeginsMs, ms, node(rank)});
    }
  }

  Options& o_;
  Faults& faults_;
  base::Random& random_;
  int64_t leader_ = 0;
  int64_t after_ms_ = 0;  // when the next fault of the free draw begins
};

}  // namespace

void draw_bad_day(Plan& plan, base::Random& random) {
  BadDay(plan, random).draw();
  const int64_t end_ms = kCalmStartMs + plan.options.run_ms;
  std::erase_if(plan.faults, [end_ms](const Fault& fault) { return fault.at_ms >= end_ms; });
  for (Fault& fault : plan.faults) fault.for_ms = std::min(fault.for_ms, end_ms - fault.at_ms);
}

}  // namespace holdfast::sim

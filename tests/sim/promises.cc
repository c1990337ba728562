#include "tests/sim/promises.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace holdfast::sim {
namespace {

constexpr int64_t kStepMs = 25;
constexpr int64_t kNeverMs = 1'000'000'000;

// The figures of docs/guarantees.md, with the default settings.
constexpr int64_t kInTimePercent = 64;  // of a TTL
constexpr int64_t kConfirmMs = 75;      // a heartbeat and 25 ms
constexpr int64_t kHiccupMs = 3'000;
constexpr int64_t kDormantMs = 10'000;
constexpr int64_t kOutOfReachMs = 4'000;
constexpr int64_t kOldNewsMs = 2'500;  // of the links between followers
constexpr int64_t kDeadDiskMs = 60'000;
constexpr int64_t kTimesFaster = 32;
constexpr int64_t kNoticeMs = 1'000;  // two election timeouts
// A client needs so long to find a leader that serves again.
constexpr int64_t kFindMs = 1'000, kFindByDetourMs = 4'000;
constexpr int64_t kLeisureMs = 5'000;  // with a long lease, it waits so long for a silent node
constexpr int64_t kTripsToFind = 4;    // it asks who leads, dials that node, asks it, and renews
constexpr int64_t kQuickFailoverMs = 2 * kNoticeMs + kFindMs;
constexpr int64_t kLateInFailoverParts = 5;  // of a TTL

Targets bit_of(int64_t node) {
  return Targets{1} << node;
}

bool is_change(const Fault& fault) {
  return fault.kind == FaultKind::kAdd || fault.kind == FaultKind::kRemove;
}

double share_of_step(int64_t allowed_ms) {
  return static_cast<double>(kStepMs) / static_cast<double>(allowed_ms);
}

}  // namespace

// -- the faults at one moment ---------------------------------------------------------------------

Conditions::Conditions(const Faults& faults, int64_t size, Targets voting, int64_t at_ms)
    : count(size), voters(voting) {
  for (int64_t id = 1; id <= count; ++id) nodes[id].hears = (voters & bit_of(id)) != 0 ? voters : 0;
  for (const Fault& fault : faults) {
    // What was sent at the end of a delay is still under way for that long.
    const bool delays = fault.kind == FaultKind::kClientLate && at_ms >= fault.at_ms &&
                        at_ms <= fault.at_ms + fault.for_ms + fault.how;
    client_delay_ms += delays ? fault.how : 0;
    if (at_ms < fault.at_ms || at_ms > fault.at_ms + fault.for_ms) continue;
    if (fault.kind == FaultKind::kFar) round_trip_ms = 2 * fault.how;
    if (fault.kind == FaultKind::kNarrow) width = fault.how;
    for (int64_t id = 1; id <= count; ++id) {
      Node& node = nodes[id];
      const bool is_who = (fault.who & bit_of(id)) != 0, is_whom = (fault.whom & bit_of(id)) != 0;
      switch (fault.kind) {
        case FaultKind::kCrash: node.is_down |= is_who; [[fallthrough]];
        case FaultKind::kPause: node.hears &= is_who ? 0 : ~fault.who; break;
        case FaultKind::kPartition:
          node.hears &= ~((is_who ? fault.whom : 0) | (is_whom ? fault.who : 0)) | bit_of(id);
          break;
        case FaultKind::kClientLost: node.serves_clients &= !is_whom; break;
        case FaultKind::kSlow: slow_ms[id] += is_who ? fault.how : 0; break;
        case FaultKind::kStall: stalled_for_ms[id] += is_who ? at_ms - fault.at_ms + 1 : 0; break;
        default: break;  // it excuses nothing
      }
      node.write_ms = stalled_for_ms[id] != 0 ? kNeverMs : slow_ms[id];
    }
  }
}

bool Conditions::is_majority(Targets among) const {
  return std::popcount(among & voters) > std::popcount(voters) / 2;
}

int64_t Conditions::majority_write_ms(Targets among) const {
  std::array<int64_t, kMaxNodes> times{};
  for (int64_t id = 1; id <= count; ++id) {
    times[id - 1] = (among & bit_of(id)) != 0 ? nodes[id].write_ms : kNeverMs;
  }
  const int last_needed = std::popcount(voters) / 2;
  std::nth_element(times.begin(), times.begin() + last_needed, times.begin() + count);
  return times[last_needed];
}

// Any node that hears a majority may run, also if another one hears faster disks.
int64_t Conditions::next_write_ms() const {
  std::optional<int64_t> slowest;
  for (int64_t id = 1; id <= count; ++id) {
    const int64_t ms = majority_write_ms(nodes[id].hears);
    if (is_majority(nodes[id].hears) && nodes[id].write_ms != kNeverMs)
      slowest = std::max(slowest.value_or(0), ms);
  }
  return slowest.value_or(kNeverMs);
}

bool Conditions::clients_reach(int64_t leader) const {
  for (int64_t id = 1; id <= count; ++id) {
    if (nodes[id].serves_clients && hears(id, leader)) return true;
  }
  return false;
}

// -- what they allow ------------------------------------------------------------------------------

// L4: a follower hears a majority without the leader, whose votes take less than `within_ms`.
// Voters out of the leader's reach count as fast.
bool Promises::could_do_better(int64_t within_ms, const Conditions& links,
                               const Conditions& disks) const {
  Targets fast = 0;
  for (int64_t id = 1; id <= now_.count; ++id) {
    const bool is_fast = disks.nodes[id].write_ms + now_.round_trip_ms <= within_ms;
    if (id != leader_ && (is_fast || !now_.hears(leader_, id))) fast |= bit_of(id);
  }
  for (int64_t id = 1; id <= now_.count; ++id) {
    const bool is_fit = (fast & now_.nodes[leader_].hears & bit_of(id)) != 0;
    if (is_fit && now_.is_majority(fast & links.nodes[id].hears)) return true;
  }
  return false;
}

// A write may wait for the one before it, on the leader or on a follower. So there is a range in
// which the leader may resign, but need not.
bool Promises::may_resign() const {
  const int64_t slow_ms = 2 * now_.slow_ms[leader_];
  int64_t ms = slow_ms + kStepMs;
  // On a slow disk, a write outlasts the stall that it has met.
  for (const Fault& fault : faults_) {
    const int64_t since_ms = now_ms_ - fault.at_ms;
    const bool is_its = fault.kind == FaultKind::kStall && (fault.who & bit_of(leader_)) != 0;
    if (is_its && since_ms >= 0 && since_ms <= fault.for_ms + slow_ms) ms += since_ms;
  }
  const bool hangs = ms >= kHiccupMs || now_.slow_ms[leader_] + kStepMs >= kNoticeMs / 2;
  if (!hangs) return false;
  const int64_t within_ms = std::max(ms / kTimesFaster, ms - kDeadDiskMs);
  // A leader that hangs proposes no more, so the last votes are as old as its stall.
  return could_do_better(within_ms, now_, now_) ||
         could_do_better(within_ms, conditions_at(now_ms_ - kOldNewsMs), now_) ||
         could_do_better(within_ms, now_, conditions_at(now_ms_ - ms));
}

bool Promises::must_resign() const {
  const int64_t ms = now_.stalled_for_ms[leader_] - kHiccupMs - kNoticeMs;
  if (ms <= 0) return false;
  // The leader takes a while to know that a voter is out of its reach.
  const Conditions earlier = conditions_at(now_ms_ - kOutOfReachMs);
  return earlier.nodes[leader_].hears == now_.nodes[leader_].hears &&
         could_do_better(ms / (2 * kTimesFaster) - bulk_ms(), now_, now_);
}

// Twice kMaxBytesInFlight may be ahead of a command.
int64_t Promises::bulk_ms() const {
  const auto bytes = static_cast<int64_t>(
      std::min<size_t>(static_cast<size_t>(options_.bulk_writes) * base::kMaxValueBytes,
                       2 * base::kMaxBytesInFlight));
  return now_.width == 0 ? 0 : bytes / now_.width;
}

// The candidate writes once, and a majority twice. Each write may wait for the one before it.
int64_t Promises::election_ms() const {
  int64_t fastest_ms = kNeverMs;
  for (int64_t id = 1; id <= now_.count; ++id) {
    const Conditions::Node& node = now_.nodes[id];
    if (now_.is_majority(node.hears)) fastest_ms = std::min(fastest_ms, node.write_ms);
  }
  // L4: a leader that resigns picks any voter of the faster majority, not necessarily the fastest.
  const int64_t candidate_ms = may_resign() ? now_.next_write_ms() : fastest_ms;
  return kNoticeMs + 3 * now_.round_trip_ms + 2 * candidate_ms + 4 * now_.next_write_ms() +
         2 * bulk_ms();
}

// S1: the leader needs its own disk too, for it applies nothing while its record is overdue.
int64_t Promises::answer_ms() const {
  const int64_t write_ms = election_used_ || must_resign()
                               ? now_.next_write_ms()
                               : std::max(now_.nodes[leader_].write_ms,
                                          now_.majority_write_ms(now_.nodes[leader_].hears));
  const int64_t search_ms = now_.nodes[leader_].serves_clients ? 0 : kLeisureMs;
  return std::max(options_.most_gap_ms, 3 * kNoticeMs) + search_ms + kSyncsPerAnswer * write_ms +
         5 * now_.round_trip_ms + kTripsToFind * now_.client_delay_ms +
         3 * bulk_ms();  // after a cut, bulk is sent again
}

// -- the course of the day ------------------------------------------------------------------------

Promises::Promises(World& world, Cluster& cluster, const Options& options, Faults faults)
    : world_(world),
      cluster_(cluster),
      options_(options),
      faults_(std::move(faults)),
      begins_at_(world.now()) {}

Conditions Promises::conditions_at(int64_t at_ms) const {
  Targets voters = 0;
  for (const base::Member& member : cluster_.config().members) {
    if (member.voter) voters |= bit_of(static_cast<int64_t>(member.id.value));
  }
  return {faults_, options_.machines(), voters, at_ms};
}

void Promises::stop() {
  if (std::exchange(stopped_, true) || now_.count == 0) return;
  for (const Fault& fault : faults_) {
    if (is_change(fault)) check_change_is_made(fault);
  }
}

void Promises::step() {
  if (stopped_) return;
  world_.after(kStepMs * kMs, [this] { step(); });
  now_ms_ = (world_.now() - begins_at_) / kMs;
  const Conditions before = std::exchange(now_, conditions_at(now_ms_));
  note_causes(before);
  const bool is_reconfigured = config_ != cluster_.config().version;
  config_ = cluster_.config().version;
  bool is_active = false, is_new = false;
  for (const auto& machine : cluster_.machines()) {
    if (!machine->up() || !machine->node()->active()) continue;
    const base::Ballot ballot = machine->node()->replica().ballot();
    is_active |= ballot >= ballot_;
    is_new |= ballot > ballot_;
    ballot_ = std::max(ballot_, ballot);
  }
  const int64_t former_leader = leader_;
  if (ballot_) leader_ = static_cast<int64_t>(ballot_.node.value);
  if (now_ms_ < kCalmStartMs + kHoldersReadyMs) return;
  if (now_.voters != before.voters) check_new_voters();
  if (options_.clean_failover != 0) check_clean_failover(former_leader, is_new);
  const bool is_excused = election_used_ || now_ms_ <= may_elect_until_ms_;
  if (!is_excused && (is_new || (!is_active && now_ms_ > cut_until_ms_))) {
    return world_.fail("the leader steps down, although no other node could do better (G11)");
  }
  const bool has_leader = is_active && !is_new && now_.is_majority(now_.nodes[leader_].hears);
  // When round trips grow at once, a candidate hears no answer in time.
  const bool has_changed = now_.nodes != before.nodes || is_reconfigured ||
                           (!has_leader && now_.round_trip_ms > before.round_trip_ms);
  if (is_outage(has_leader, has_changed)) note_outage();
  if (dead_ && is_new && election_used_) dead_ = {dead_->ttl_ms};  // L1
  if (now_ms_ > outages_.back().until_ms) check_progress();
}

// Notes until when the faults explain the start of an election.
void Promises::note_causes(const Conditions& before) {
  const int64_t noticed_ms = now_ms_ + kNoticeMs + 2 * now_.round_trip_ms + bulk_ms();
  // When round trips grow at once, nothing arrives for a moment.
  if (!now_.is_majority(now_.nodes[leader_].hears) || now_.round_trip_ms > before.round_trip_ms) {
    if (now_ms_ > cut_until_ms_) cut_since_ms_ = now_ms_;
    cut_until_ms_ = noticed_ms;
  }
  bool has_cause = now_.nodes[leader_].is_down || may_resign() || is_reconfiguring();
  // P14: the leader resumes, unless another node has had the time to write a ballot.
  for (int64_t id = 1; id <= now_.count && now_ms_ <= cut_until_ms_; ++id) {
    const bool can_run = id != leader_ && now_.is_majority(now_.nodes[id].hears);
    has_cause |= now_ms_ - cut_since_ms_ >=
                 std::min(can_run ? now_.nodes[id].write_ms : kNeverMs, kDormantMs);
    // A candidate that doesn't hear the leader return goes on, however long its write takes.
    const bool is_back = now_.is_majority(now_.nodes[leader_].hears);
    has_cause |= can_run && is_back && !now_.hears(id, leader_) && is_candidate(id);
  }
  // A node that had cause to run may depose the winner, for as long as it runs.
  for (int64_t id = 1; id <= now_.count; ++id) {
    has_cause |= (election_used_ || now_ms_ <= may_elect_until_ms_) && is_candidate(id);
  }
  if (has_cause) may_elect_until_ms_ = std::max(may_elect_until_ms_, noticed_ms);
}

// P9: each membership change ends the ballot, and a leader hands over before it is removed.
bool Promises::is_reconfiguring() const {
  const Machine& leader = *cluster_.machines()[leader_ - 1];
  const base::ConfigVersion chosen = cluster_.config().version;
  if (chosen != config_ || (leader.up() && leader.node()->replica().config().version != chosen)) {
    return true;
  }
  return std::ranges::any_of(faults_, [this](const Fault& fault) {
    return fault.kind == FaultKind::kRemove && (fault.who & bit_of(leader_)) != 0 &&
           now_ms_ >= fault.at_ms;
  });
}

// A disk that stalled within the last second may have completed the leader's test write before.
void Promises::check_new_voters() {
  if (now_.next_write_ms() != kNeverMs) return;
  if (conditions_at(now_ms_ - kNoticeMs).next_write_ms() != kNeverMs) return;
  world_.fail("a membership change leaves the cell without a majority that can write (P9)");
}

// At the end of the day. The operator has asked again and again.
void Promises::check_change_is_made(const Fault& asked) {
  const bool adds = asked.kind == FaultKind::kAdd;
  const Targets wanted = adds ? now_.voters | asked.who : now_.voters & ~asked.who;
  if (wanted == now_.voters || now_.next_write_ms() == kNeverMs) return;
  const Conditions after(faults_, now_.count, wanted, now_ms_);
  // A new node needs its disk to join.
  const bool can_join = !adds || after.nodes[std::countr_zero(asked.who)].write_ms != kNeverMs;
  if (!can_join || after.next_write_ms() == kNeverMs) return;
  world_.fail("a membership change is refused, although the new majority can write (P9)");
}

// 0 if the node has run since the bootstrap.
int64_t Promises::restarted_at_ms(int64_t id) const {
  int64_t latest_ms = 0;
  for (const Fault& fault : faults_) {
    const bool is_its = fault.kind == FaultKind::kCrash && (fault.who & bit_of(id)) != 0;
    const int64_t end_ms = fault.at_ms + fault.for_ms;
    if (is_its && end_ms <= now_ms_) latest_ms = std::max(latest_ms, end_ms);
  }
  return latest_ms;
}

// P7: the older follower wins, and the failover takes no longer than one among old nodes may.
void Promises::check_clean_failover(int64_t former_leader, bool is_new) {
  if (!is_new) {
    const bool is_overdue =
        now_.nodes[leader_].hears == 0 && now_ms_ > cut_since_ms_ + kNoticeMs + kStepMs;
    if (is_overdue) world_.fail("all followers yield, and that delays the failover (P7)");
    return;
  }
  const int64_t started_ms = restarted_at_ms(leader_);
  if (now_ms_ >= started_ms + options_.youth_ms) return;
  for (int64_t id = 1; id <= now_.count; ++id) {
    if (id == former_leader || restarted_at_ms(id) >= started_ms) continue;
    return world_.fail("a node that has just restarted wins, although an older one could (P7)");
  }
}

bool Promises::is_candidate(int64_t id) const {
  const Machine& machine = *cluster_.machines()[id - 1];
  return machine.up() && machine.node()->replica().role() == paxos::Role::kCandidate;
}

bool Promises::is_outage(bool has_leader, bool has_changed) {
  if (has_leader) {
    election_used_.reset();
    // The change may have broken the clients' detour.
    return !now_.clients_reach(leader_) || (has_changed && !now_.nodes[leader_].serves_clients);
  }
  if (!election_used_ && now_ms_ > may_elect_until_ms_) return now_ms_ <= cut_until_ms_;
  // A further fault may hit the candidate.
  if (!election_used_ || has_changed) election_used_ = 0;
  *election_used_ += share_of_step(election_ms());
  // Rivals and probes that come too early cost a little more, and a laggard behind bulk much more.
  const bool is_overdue =
      *election_used_ > 1.3 && now_ms_ > outages_.back().since_ms + 4 * kNoticeMs;
  if (is_overdue && options_.bulk_writes == 0) {
    world_.fail("the cell elects no leader, although a majority can write (G5)");
  }
  return *election_used_ < 1;
}

void Promises::note_outage() {
  if (now_ms_ > outages_.back().until_ms) {
    world_.trace("PROMISES: the faults excuse an outage from here");
    outages_.push_back({now_ms_, now_ms_});
  }
  const int64_t find_ms = now_.nodes[leader_].serves_clients ? kFindMs : kFindByDetourMs;
  const int64_t found_ms = now_ms_ + find_ms + now_.round_trip_ms;
  outages_.back().until_ms = std::max(outages_.back().until_ms, found_ms);
  outages_.back().is_failover &= now_.nodes[leader_].hears == 0;
  answer_used_ = 0;
}

void Promises::check_progress() {
  // A simulated write that would end during a stall starts again.
  for (int64_t id = 1; id <= now_.count; ++id) {
    if (now_.slow_ms[id] == 0 || now_.stalled_for_ms[id] == 0) continue;
    answer_used_ = 0;
    if (dead_) dead_->answer_used = 0;
  }
  const double share = share_of_step(answer_ms());
  answer_used_ += share;
  if (options_.most_gap_ms != 0 && answer_used_ > 1) {
    return world_.fail("the cell grants nothing, although a majority can write (G5)");
  }
  if (!dead_) return;
  dead_->counted_ms += kStepMs;
  if (dead_->counted_ms > dead_->ttl_ms) dead_->answer_used += share;
  if (dead_->answer_used > 1) world_.fail("a dead holder keeps its lock (G5)");
}

void Promises::on_lease_lost(const std::string& holder, int64_t ttl_ms) {
  // L5: a long lease is renewed after a fifth of its TTL, and needs the disks after a quarter.
  const bool is_long = std::cmp_greater_equal(ttl_ms, base::kMinCheckpointTtlMs);
  const int64_t outlasts_ms = is_long ? ttl_ms / 4 - ttl_ms / 5 : ttl_ms * kInTimePercent / 100;
  // Only the time since the lease's last renewal counts.
  int64_t longest_ms = 0, delay_ms = 0;
  for (int64_t at_ms = now_ms_ - ttl_ms; at_ms <= now_ms_; at_ms += kStepMs) {
    const Conditions then = conditions_at(at_ms);
    if (then.client_delay_ms == 0) continue;
    delay_ms = std::max(delay_ms, then.client_delay_ms);
    longest_ms = std::max(longest_ms, then.client_delay_ms + then.round_trip_ms + kConfirmMs);
  }
  for (const Outage& outage : outages_) {
    // The refusals of a leader without a majority arrive late too.
    if (outage.until_ms == 0 || outage.until_ms + delay_ms + ttl_ms < now_ms_) continue;
    const int64_t outage_ms = outage.until_ms - outage.since_ms;
    // G11 covers a failover on fast disks and links, with responses up to a fifth of the TTL late.
    const bool is_covered = outage.is_failover && outage_ms <= kQuickFailoverMs &&
                            delay_ms <= ttl_ms / kLateInFailoverParts;
    longest_ms = std::max(longest_ms, outage_ms + (is_covered ? 0 : kTripsToFind * delay_ms));
  }
  if (longest_ms > outlasts_ms) return world_.trace(holder + " may lose its lease");
  world_.fail(holder + " is healthy, and loses its lease; the faults excuse an outage of " +
              std::to_string(longest_ms) + " ms (G11)");
}

}  // namespace holdfast::sim

#include "lockcore/paxos/consensus/election_timer.h"

#include <algorithm>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/watch/timer_watch.h"

namespace holdfast::paxos {

namespace {

// A waiting candidate keeps the other voters from starting elections. So its timeout (patience_) is
// limited to kLongestPatience, or to kPatientElections election timeouts if that is longer.
constexpr auto kLongestPatience = base::Duration::from_ms(8'000);
constexpr int64_t kPatientElections = 4;
// How many election timeouts a lagging candidate leaves for another voter to start an election. The
// voters probe within two timeouts of the candidate's last message, so this must exceed two.
constexpr int64_t kMakeWayElections = 3;

}  // namespace

base::Duration ElectionTimer::jitter() {
  return {static_cast<int64_t>(random_.below(static_cast<uint64_t>(election_.ns)))};
}

// A short delay, randomized so that the nodes don't all probe at the same moment.
base::Duration ElectionTimer::short_wait() {
  const auto low = static_cast<uint64_t>(election_.ns / 50);
  const auto high = static_cast<uint64_t>(longest_short_wait().ns);
  return {static_cast<int64_t>(random_.between(low, high))};
}

void ElectionTimer::postpone_to(base::Instant earliest) {
  deadline_ = std::max(deadline_, earliest);
}

void ElectionTimer::restart(base::Instant now) {
  forget_leader();
  deadline_ = now + election_ + jitter();
}

void ElectionTimer::restart_soon(base::Instant now) {
  forget_leader();
  deadline_ = now + short_wait();
}

void ElectionTimer::on_heard(const Peer& from, base::Instant now) {
  if (heard_from_ != from.id) {
    failed_probes_ = 0;
    slow_until_ = {};
  }
  heard_from_ = from.id;
  heard_until_ = now + std::max(election_, longest_silence_of(from));
  if (HF_MUTANT(slow_beat_unheeded)) heard_until_ = now + election_;
  deadline_ = std::max(heard_until_, slow_until_) + jitter();
  others_probe_by_ = std::max(heard_until_, slow_until_) + election_;
}

bool ElectionTimer::hears_leader(base::Instant now) const {
  return heard_from_ && now < std::max(heard_until_, slow_until_);
}

// P7: the leader has exited or is unreachable, so waiting a full timeout would only delay failover.
void ElectionTimer::on_leader_link_closed(base::Instant now) {
  forget_leader();
  deadline_ = std::min(deadline_, now + short_wait());
  others_probe_by_ = std::min(others_probe_by_, now + longest_short_wait());
}

// The extra tenth of a timeout lets the other follower's probe finish. It then declines this one's.
bool ElectionTimer::wait_for_others(base::Instant now) {
  const base::Instant until = others_probe_by_ + election_ / 10;
  if (now >= until) return false;
  deadline_ = until + short_wait();
  return true;
}

// A failed probe is retried soon, with backoff. Probes are cheap, and a voter may have said no only
// because it times out on the old leader slightly later than this node.
void ElectionTimer::on_probe_sent(base::Instant now) {
  forget_leader();
  const uint32_t doublings = std::min<uint32_t>(failed_probes_++, 3);
  deadline_ = now + short_wait() * (int64_t{1} << doublings) + heartbeat_;
}

void ElectionTimer::on_ballot_started(base::Instant now) {
  ballot_started_at_ = now;
  make_way_at_ = base::kNever;
  deadline_ = now + patience_;
}

// A candidate's timeout must be able to grow. Suppose that a round trip takes 0.8 s, A's timeout is
// 0.5 s, and B's and C's are 3 s. A always starts an election first, and abandons it before the
// promises arrive. Its messages keep resetting B's and C's timers, so no leader is ever elected.
void ElectionTimer::raise_patience(base::Duration wanted) {
  if (HF_MUTANT(patience_never_grows)) return;
  patience_ =
      std::clamp(wanted, patience_, std::max(kLongestPatience, election_ * kPatientElections));
}

void ElectionTimer::on_ballot_durable(base::Instant now) {
  ballot_write_ = now - ballot_started_at_;
  deadline_ = now + patience_;
}

void ElectionTimer::allow_for(base::Duration round_trip) {
  const base::Duration before = patience_;
  if (!HF_MUTANT(round_trip_unheeded)) raise_patience(round_trip * 2);
  deadline_ = deadline_ + (patience_ - before);
}

void ElectionTimer::on_ballot_timed_out() {
  raise_patience(patience_ * 2);
}

// After losing to a higher ballot, wait longer by the duration of this node's last ballot write,
// because the rival may still be writing its ballot. Otherwise two nodes whose writes take 3 s
// would keep outbidding each other, each while the other is writing, and neither would win.
void ElectionTimer::on_outbid() {
  if (HF_MUTANT(slow_candidates_duel)) return;
  deadline_ = deadline_ + std::min(ballot_write_, kLongestWrite);
}

// A new leader gets extra time before it steps down for lack of a quorum, because its first confirm
// round takes about as long as the promises did. Later rounds overlap, so one completes every
// heartbeat interval, however high the latency is.
void ElectionTimer::on_election_won(base::Instant now) {
  failed_probes_ = 0;
  const base::Duration took = now - ballot_started_at_;
  if (!HF_MUTANT(first_round_hurried)) first_round_until_ = now + std::min(took, patience_) * 2;
  // Reset the candidate's timeout only after a fast election. After a slow one, this leader will
  // need the raised timeout again for the new ballot that follows a membership change.
  if (took < election_) on_leader_found();
}

void ElectionTimer::on_leader_found() {
  patience_ = election_;
  has_made_way_ = false;
}

void ElectionTimer::on_candidate_lags(base::Instant now) {
  if (has_made_way_ || HF_MUTANT(laggard_holds_up_election)) return;
  make_way_at_ = std::min(make_way_at_, now + std::min(patience_, election_ * kMakeWayElections));
}

void ElectionTimer::make_way(base::Instant now) {
  has_made_way_ = true;
  postpone_to(now + election_ * kMakeWayElections + patience_);
}

// After this process was paused, the leader's messages may be waiting unread, so allow two
// heartbeat intervals to read them before timing out. Pauses in quick succession get no extension.
// Otherwise an overloaded node, whose timers always fire late, would never start an election.
bool ElectionTimer::forgive_pause(base::Instant now) {
  if (now <= paused_until_ + election_) return false;
  paused_until_ = now + heartbeat_ * 2;
  postpone_to(paused_until_);
  return true;
}

base::Instant ElectionTimer::patient_until() const {
  return std::max({paused_until_, slow_until_, first_round_until_});
}

}  // namespace holdfast::paxos

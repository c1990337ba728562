#include "lockcore/paxos/consensus/election_timer.h"

#include <algorithm>

namespace holdfast::paxos {

base::Duration ElectionTimer::jitter() {
  return {static_cast<int64_t>(random_.below(static_cast<uint64_t>(election_.ns)))};
}

// Soon, but not at the same moment as the other nodes.
base::Duration ElectionTimer::short_wait() {
  const auto low = static_cast<uint64_t>(election_.ns / 50);
  const auto high = static_cast<uint64_t>(election_.ns / 5);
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

void ElectionTimer::on_heard(base::NodeId from, base::Instant now) {
  if (heard_from_ != from) {
    failed_probes_ = 0;
    slow_until_ = {};
  }
  heard_from_ = from;
  heard_at_ = now;
  deadline_ = std::max(now + election_, slow_until_) + jitter();
}

bool ElectionTimer::hears_leader(base::Instant now) const {
  return heard_from_ && now < std::max(heard_at_ + election_, slow_until_);
}

// P7: the leader's process is gone or unreachable. A full timeout would only make the cell wait.
void ElectionTimer::on_leader_link_closed(base::Instant now) {
  forget_leader();
  deadline_ = std::min(deadline_, now + short_wait());
}

// A probe is cheap, and a "no" may only mean that the other node's timeout ends a little later. So
// the next probe comes soon.
void ElectionTimer::on_probe_sent(base::Instant now) {
  forget_leader();
  const uint32_t doublings = std::min<uint32_t>(failed_probes_++, 3);
  deadline_ = now + short_wait() * (int64_t{1} << doublings) + heartbeat_;
}

// Messages that arrived during the pause are still unread, so the silence proves nothing yet. Only
// one pause in a row is forgiven: a machine that is always late would otherwise never elect anyone.
bool ElectionTimer::forgive_pause(base::Instant now) {
  if (now <= paused_until_ + election_) return false;
  paused_until_ = now + heartbeat_ * 2;
  postpone_to(paused_until_);
  return true;
}

base::Instant ElectionTimer::patient_until() const {
  return std::max(paused_until_, slow_until_);
}

}  // namespace holdfast::paxos

// Router: reconnecting to a node whose connection is overdue (patience.h) or has closed.
#include <algorithm>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

Silence Router::silence(Silence::Of kind, Instant since) const {
  Silence silence{kind, since, needs_.by, needs_.leases_end};
  for (const Endpoint& endpoint : endpoints_) {
    if (!endpoint.is_identified()) continue;
    silence.farthest = std::max(silence.farthest, endpoint.patience().round_trip());
  }
  return silence;
}

// G5: a node that others name as the leader is running, so a relayed dial to it may just be slow.
// Unlike other dials, it therefore gets more time after each timeout.
Silence::Of Router::kind_of_dial(uint32_t index) const {
  const Endpoint& endpoint = endpoints_[index];
  const bool is_relayed = is_named(index) && !endpoint.current()->relays.empty();
  if (is_relayed && !HF_MUTANT(relayed_dial_stays_hasty)) return Silence::Of::kRelayedDial;
  return endpoint.failures.was_silent ? Silence::Of::kDialAfterSilence : Silence::Of::kDial;
}

// G11: whether the reported leader has accepted a connection during this search, but has yet to
// respond. It is then probably busy with other clients, and a reconnect would only join the end of
// its queue. That doesn't hold for a relay or a load balancer, nor after a timeout.
bool Router::is_in_leaders_queue(uint32_t index) const {
  const Endpoint& endpoint = endpoints_[index];
  const bool is_new = endpoint.is_up() && !endpoint.is_identified() &&
                      endpoint.patience().heard_at() >= seeking_since_;
  return is_new && is_named(index) && endpoint.current()->route == Route::kDirect &&
         cell_.lists(endpoint.address) && !endpoint.failures.was_silent;
}

Instant Router::overdue_at(uint32_t index) const {
  using Of = Silence::Of;
  const Connection& current = *endpoints_[index].current();
  Silence silent = endpoints_[index].is_connecting()
                       ? silence(kind_of_dial(index), {})
                       : silence(is_named(index) ? Of::kLeader : Of::kOther, current.owes_since());
  if (needs_.has_lifeline) silent.leases_end = kNever;
  // A relay's connection carries the leader's uploads too.
  const Connection* leader = presumed_connection();
  if (leader != nullptr && (leader == &current || leader->may_be_relayed_by(index))) {
    silent.upload_bytes = needs_.upload_bytes;
  }
  silent.is_mid_answer = current.is_mid_answer;
  silent.is_in_queue = is_in_leaders_queue(index);
  return current.seen.patience.overdue_at(silent);
}

// A follower's overdue connection is kept too, because it may relay the connection to the leader.
void Router::on_overdue(uint32_t index, Instant now, Effects& fx) {
  Endpoint& endpoint = endpoints_[index];
  const bool is_up = endpoint.is_up();
  if (is_up || kind_of_dial(index) == Silence::Of::kRelayedDial) {
    endpoint.current()->seen.patience.on_overdue(now);
  }
  const bool kept = is_up && endpoint.overdue() == nullptr && !HF_MUTANT(late_answer_thrown_away) &&
                    (index == view_.doubted() || !HF_MUTANT(late_relay_thrown_away));
  (kept ? newly_kept_ : fx.closes).push_back(endpoint.connection());
  endpoint.close_racing(fx);
  const std::string why = is_up ? "does not answer" : "connecting timed out";
  fail(index, why, now, kept);
  fx.log(LogLevel::debug, "no connection to " + with_address(endpoint.address, why));
  endpoint.failures.was_silent = true;
  endpoint.failures.was_mute = is_up;
}

void Router::on_heard(ConnectionId connection, Instant now, Effects& fx) {
  if (resume_attempt(connection)) return;
  const std::optional<uint32_t> index = locate(connection, Slot::kOverdue);
  if (!index) return;
  if (const ConnectionId newer = endpoints_[*index].promote(connection)) fx.closes.push_back(newer);
  endpoints_[*index].current()->seen.patience.on_heard(now);
}

void Router::close_kept(ConnectionId connection, Effects& fx) {
  const std::optional<uint32_t> index = locate(connection, Slot::kOverdue);
  if (!index) return;
  fx.closes.push_back(connection);
  if (index == view_.doubted()) lose_leader();
  endpoints_[*index].forget(connection);
}

void Router::close_replaced(Effects& fx) {
  for (uint32_t i = 0; i < endpoints_.size(); ++i) {
    const Connection* overdue = endpoints_[i].overdue();
    if (overdue == nullptr || !endpoints_[i].is_identified()) continue;
    // Keep the leader's old connection if a load balancer has routed the new one to another node.
    const bool is_same_node = endpoints_[i].seen().node_id == overdue->seen.node_id;
    if (i != view_.doubted() || is_same_node) close_kept(overdue->id, fx);
  }
  for (Endpoint& endpoint : endpoints_) {
    if (endpoint.earlier_attempts() == 0) continue;
    if (endpoint.is_identified() || leader() != 0) endpoint.close_racing(fx);
  }
  // A probe outlives the call that caused it, because the next call may be as short.
  if (probe_ && !lacks_news_of_leader()) drop_probe(fx);
}

// Reconnects to disconnected members while there is still a leader. Otherwise, when a restarted
// node wins an election, all clients would start TLS handshakes with it at the same moment.
void Router::dial_lost_members(Instant now, Effects& fx) {
  for (uint32_t i = 0; i < endpoints_.size() && leader() != 0; ++i) {
    Endpoint& endpoint = endpoints_[i];
    const Endpoint::Failures& failures = endpoint.failures;
    // Don't time out a TLS handshake: no call is waiting for it, and a new one would only add load.
    const bool is_unreached = endpoint.is_connecting() && !endpoint.patience().is_accepted();
    if (is_unreached && overdue_at(i) <= now) on_overdue(i, now, fx);
    if (!endpoint.is_backing_off() || now < failures.last_at + kLostMemberPause) continue;
    const bool is_member = cell_.lists(endpoint.address) ||
                           std::ranges::count(cell_.members, endpoint.seen().node_id, &Member::id);
    if (!is_member || endpoint.is_displaced) continue;
    if (!failures.stranger.empty() || failures.refusal) continue;
    connect(i, now, fx);
    endpoint.current()->waits_for_naming = true;
  }
}

}  // namespace holdfast::client

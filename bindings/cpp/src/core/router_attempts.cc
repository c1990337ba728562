// Router: overlapping connection attempts to an endpoint that may be a load balancer.
//
// G11: a load balancer may route each new connection to a frozen node, whose host still accepts it.
// One that forwards packets may also route it to a dead host, which leaves the connect unanswered.
// A lease has no time for several timeouts in a row, and a shorter timeout would never let a slow
// connection succeed. So an unanswered attempt stays open, and races with the next one.
#include <algorithm>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

// A member's own address always leads to the same node, so more attempts would only add to its
// load. Until a node has listed the members, only a sole endpoint may be a load balancer.
bool Router::may_be_balancer(uint32_t index) const {
  const Endpoint& endpoint = endpoints_[index];
  if (!was_given(index) || endpoint.address.starts_with("unix:")) return false;
  if (cell_.id == 0 && !endpoint.is_identified()) return configured_ == 1;
  const ShownCell& cell = cell_.id != 0 ? cell_ : endpoint.cell();
  if (cell.lists(endpoint.address)) return false;
  return cell.members.size() > 1 || cell.id == 0;  // a node that waits to join has no cell
}

// The attempts that Endpoint::connect() has closed count toward the limit too. Otherwise new
// attempts would keep replacing each other, and the newest would never get a full timeout.
bool Router::may_add_attempt(uint32_t index) const {
  return endpoints_[index].earlier_attempts() + 1 < kMaxAttempts;
}

// Attempts overlap only after a timeout at this endpoint, and while no other node responds.
Instant Router::next_attempt_at(uint32_t index) const {
  const Endpoint& endpoint = endpoints_[index];
  const Patience& patience = endpoint.patience();
  if (!endpoint.failures.was_silent || endpoint.is_identified()) return kNever;
  if (HF_MUTANT(only_accepted_attempts_overlap) && !patience.is_accepted()) return kNever;
  if (!may_be_balancer(index) || !may_add_attempt(index)) return kNever;
  // The attempt waits for its TCP and TLS handshakes, and then for its first response.
  const Instant since = endpoint.is_up() ? endpoint.current()->owes_since() : patience.heard_at();
  if (since == kNever || needs_.next_deadline == kNever) return kNever;
  const bool has_other_node = std::ranges::any_of(endpoints_, [since](const Endpoint& other) {
    return other.is_identified() && other.current()->owes_since() > since;
  });
  if (has_other_node || HF_MUTANT(one_attempt_at_a_time)) return kNever;
  // If the link is merely slow, each extra attempt wastes a connection on a healthy node. So spread
  // the attempts over the time until the next deadline. If that is far away, they don't overlap.
  const base::Duration share = (needs_.next_deadline - since) / int64_t{kMaxAttempts};
  const base::Duration wait = std::max(share, kPatience) + patience.round_trip();
  if (patience.is_accepted() || endpoint.racing(/*only_unaccepted=*/true).empty()) {
    return since + wait;
  }
  // Starting the next attempt closes this unaccepted one, so give a distant host time to accept it.
  return since + std::max(wait, patience.time_to_accept());
}

// Demoting leaves the endpoint idle, so that the next step of a survey reconnects.
void Router::demote_overdue_attempts(Instant now, Effects& fx) {
  if (seeking_) return;  // round() handles them
  for (uint32_t i = 0; i < configured_; ++i) {
    Endpoint& endpoint = endpoints_[i];
    const bool is_attempt =
        endpoint.connection() != 0 && !endpoint.is_identified() && i != view_.followed();
    if (!is_attempt || !may_be_balancer(i) || now < overdue_at(i)) continue;
    if (may_add_attempt(i)) {
      endpoint.failures.was_silent = true;
      endpoint.demote();
    } else {
      on_overdue(i, now, fx);
    }
  }
}

std::optional<uint32_t> Router::resume_attempt(ConnectionId connection) {
  if (const auto index = locate(connection, Slot::kRacing)) endpoints_[*index].promote(connection);
  return node_of(connection);
}

// Handles a racing attempt that was closed. Overlapping attempts are for frozen nodes, and a node
// that closes connections isn't frozen: it may be overloaded, or reject this client. So stop
// overlapping attempts at this endpoint until one times out again.
void Router::forget_attempt(ConnectionId connection) {
  const std::optional<uint32_t> index = locate(connection, Slot::kRacing);
  if (!index) return;
  endpoints_[*index].forget(connection);
  endpoints_[*index].failures.was_silent = false;
}

}  // namespace holdfast::client

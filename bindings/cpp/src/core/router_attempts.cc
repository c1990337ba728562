// Router: overlapping connection attempts to an endpoint that may be a load balancer.
//
// G11: a load balancer may route each new connection to a frozen node, whose host still accepts it.
// One that forwards packets may also route it to a dead host, which leaves the connect unanswered.
// A lease has no time for several timeouts in a row, and a shorter timeout would never let a slow
// connection succeed. So an unanswered attempt is set aside, still open, and the next one starts.
// The first to get a response becomes the endpoint's connection.
//
// Until something accepts it, a connect has a socket for each address of the host name, so an
// outage could exhaust the program's descriptors. Only two such connects stay open: the oldest, in
// case the link is slow, and the newest.
#include <algorithm>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

// A member's own address always leads to the same node, so more attempts would only add to its
// load. Until the members are known, only a sole endpoint is treated as a possible load balancer.
bool Router::may_be_balancer(uint32_t index) const {
  const std::string& address = nodes_[index].address;
  if (!was_given(index) || address.starts_with("unix:")) return false;
  return cell_.id == 0 ? configured_ == 1 : cell_.members.size() > 1 && !cell_.lists(address);
}

// The attempts that close_surplus_connects() has closed count toward the limit too. Otherwise new
// attempts would keep replacing each other, and the newest would never get a full timeout.
bool Router::may_add_attempt(uint32_t index) const {
  return set_aside_.count(index) + closed_connects_.count(index) + 1 < kMaxAttempts;
}

// The set-aside attempts that nothing has accepted, the oldest first.
std::vector<ConnectionId> Router::unaccepted_attempts(uint32_t index) const {
  std::vector<ConnectionId> found;
  for (const auto& [endpoint, attempt] : set_aside_) {
    if (endpoint == index && !attempt.patience.is_accepted()) found.push_back(attempt.connection);
  }
  std::ranges::sort(found);  // resume_attempt() reorders them
  return found;
}

// Attempts overlap only after a timeout at this endpoint, and while no other node responds.
Instant Router::next_attempt_at(uint32_t index) const {
  const Node& node = nodes_[index];
  if (!node.was_silent || node.answered) return kNever;
  if (HF_MUTANT(only_accepted_attempts_overlap) && !node.patience.is_accepted()) return kNever;
  if (!may_be_balancer(index) || !may_add_attempt(index)) return kNever;
  // The attempt waits for its TCP and TLS handshakes, and then for its first response.
  const Instant since =
      node.state == Node::State::kUp ? node.owes_since() : node.patience.heard_at();
  if (since == kNever || needs_.next_deadline == kNever) return kNever;
  const bool has_other_node = std::ranges::any_of(nodes_, [since](const Node& other) {
    return other.is_shown() && other.owes_since() > since;
  });
  if (has_other_node || HF_MUTANT(one_attempt_at_a_time)) return kNever;
  // If the link is merely slow, each extra attempt wastes a connection on a healthy node. So spread
  // the attempts over the time until the next deadline. If that is far away, they don't overlap.
  const base::Duration share = (needs_.next_deadline - since) / int64_t{kMaxAttempts};
  const base::Duration wait = std::max(share, kPatience) + node.patience.round_trip();
  if (node.patience.is_accepted() || unaccepted_attempts(index).empty()) return since + wait;
  // Starting the next attempt closes this unaccepted one, so give a distant host time to accept it.
  return since + std::max(wait, node.patience.time_to_accept());
}

void Router::set_overdue_attempts_aside(Instant now, Effects& fx) {
  if (seeking_) return;  // round() handles them
  for (uint32_t i = 0; i < configured_; ++i) {
    Node& node = nodes_[i];
    const bool is_attempt = node.connection != 0 && !node.answered && i != leader_;
    if (!is_attempt || !may_be_balancer(i) || now < overdue_at(i)) continue;
    if (may_add_attempt(i)) {
      node.was_silent = true;
      set_attempt_aside(i);
    } else {
      on_overdue(i, now, fx);
    }
  }
}

// Leaves the node idle, so that the next round of the search or step of a survey reconnects.
void Router::set_attempt_aside(uint32_t index) {
  Node& node = nodes_[index];
  set_aside_.emplace(index, node);
  node.state = Node::State::kIdle;
  node.connection = 0;
  node.asked = false;
  node.relaying = {};
  node.last_error = node.earlier_error;
}

Router::Attempts::iterator Router::find_attempt(ConnectionId connection) {
  return std::ranges::find(set_aside_, connection,
                           [](auto& each) { return each.second.connection; });
}

// Makes a set-aside attempt the current one. The attempt that it replaces stays open, set aside,
// because the resumed one may only have completed its handshake, and may never respond.
void Router::resume_attempt(ConnectionId connection) {
  const auto attempt = find_attempt(connection);
  if (attempt == set_aside_.end()) return;
  std::swap(nodes_[attempt->first], attempt->second);
  if (attempt->second.connection == 0) set_aside_.erase(attempt);
}

// Handles a set-aside attempt that was closed. Overlapping attempts are for frozen nodes, and a
// node that closes connections isn't frozen: it may be overloaded, or reject this client. So stop
// overlapping attempts at this endpoint until one times out again.
void Router::forget_attempt(ConnectionId connection) {
  const auto attempt = find_attempt(connection);
  if (attempt == set_aside_.end()) return;
  nodes_[attempt->first].was_silent = false;
  set_aside_.erase(attempt);
}

void Router::close_surplus_connects(uint32_t index, Effects& fx) {
  const std::vector<ConnectionId> connects = unaccepted_attempts(index);
  for (size_t i = 1; i < connects.size(); ++i) {
    fx.closes.push_back(connects[i]);
    set_aside_.erase(find_attempt(connects[i]));
    closed_connects_.insert(index);
  }
}

void Router::close_attempts(uint32_t index, Effects& fx) {
  closed_connects_.erase(index);
  while (const auto attempt = set_aside_.extract(index)) {
    fx.closes.push_back(attempt.mapped().connection);
  }
}

}  // namespace holdfast::client

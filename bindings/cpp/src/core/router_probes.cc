// Router: leaving a node behind a load balancer that responds, but knows no leader.
//
// G11: the node may be cut off from its peers, or waiting to join the cell, while the others serve.
// So the client opens a *probe*, a further connection that carries one status request. It replaces
// the current connection only if its node knows a leader. Until then the long poll on the current
// connection continues, so probing doesn't delay the recovery from a real outage.
#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/router.h"
#include "lockcore/base/kinship.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client {

using base::Instant;
using base::kNever;

bool Router::lacks_news_of_leader() const {
  const auto names_one = [](const Endpoint& it) {
    return it.is_up() && it.current()->names != kNoNode;
  };
  return !view_.is_following() && std::ranges::none_of(endpoints_, names_one);
}

// A leader is known to a majority. If the endpoints lead to a majority of the members, the search
// queries those, and a probe would find nothing more.
bool Router::has_addresses_of_majority() const {
  size_t members = cell_.members.size();
  for (const Endpoint& it : endpoints_) members = std::max(members, it.cell().members.size());
  // A disconnected endpoint may be a dead load balancer, whose last node is no longer within reach.
  // But with an endpoint for each member, they are taken to be the members' aliases.
  const bool are_aliases = configured_ >= members;
  std::set<uint64_t> nodes;
  for (const Endpoint& endpoint : endpoints_) {
    const Observed& seen = endpoint.seen();
    const bool is_current =
        endpoint.is_identified() || are_aliases || cell_.lists(endpoint.address);
    if (is_current && endpoint.keep && seen.was_direct && seen.cell.id != 0) {
      nodes.insert(seen.node_id);
    }
  }
  return nodes.size() > members / 2;
}

// An unanswered ping means that the node may be frozen, which router_redial.cc handles.
uint32_t Router::endpoint_to_probe() const {
  if (!seeking_ || !lacks_news_of_leader() || HF_MUTANT(stays_with_leaderless_node)) return kNoNode;
  std::vector<uint32_t> balancers;
  for (uint32_t i = 0; i < configured_; ++i) {
    if (!endpoints_[i].is_identified() || endpoints_[i].current()->asked) continue;
    if (may_be_balancer(i)) balancers.push_back(i);
  }
  if (balancers.empty() || has_addresses_of_majority()) return kNoNode;
  return balancers[probes_.count() % balancers.size()];
}

// When to open a probe, or to give up the open one.
Instant Router::probe_due_at() const {
  if (!probe_) {
    const bool is_needed = endpoint_to_probe() != kNoNode;
    return is_needed ? probes_.next(needs_.leases_end, needs_.calls_end) : kNever;
  }
  const Connection& probe = probe_->connection;
  return probe.seen.patience.overdue_at(probe.asked ? silence(Silence::Of::kOther, probe.asked_at)
                                                    : silence(Silence::Of::kDial, {}));
}

void Router::on_probe_due(Instant now, Effects& fx) {
  if (probe_) return close_probe(now, fx);
  const uint32_t index = endpoint_to_probe();
  const Endpoint& endpoint = endpoints_[index];
  probe_.emplace(Probe{index, {new_connection(), {.patience = endpoint.patience()}}});
  probe_->connection.seen.patience.on_dialled(now);
  fx.log(LogLevel::debug, "connecting to " + endpoint.address + " again, to reach another node");
  // As after a timeout, prefer another address of the host name.
  fx.connects.push_back({.connection = probe_->connection.id,
                         .address = endpoint.address,
                         .turn = endpoint.failures.turn,
                         .follows_timeout = true});
}

uint32_t Router::on_probe_connected(Instant now) {
  Connection& probe = probe_->connection;
  probe.state = Connection::State::kConnected;
  probe.seen.patience.on_heard(now);
  probe.asked = true;
  probe.asked_at = now;
  return probe_->node;
}

bool Router::on_probe_status(const StatusResponse& status, Instant now, Effects& fx) {
  const uint32_t index = probe_->node;
  Endpoint& endpoint = endpoints_[index];
  const bool knows_leader =
      status.active || (status.leader != 0 && status.leader != status.node.id);
  // A client must not leave a cell that has no leader for an unrelated one that has.
  const base::CellId expected{cell_.id != 0 ? cell_.id : endpoint.cell().id};
  const bool is_related = !expected || base::are_kin(base::CellId{status.cell}, expected);
  if (!knows_leader || !is_related) {
    close_probe(now, fx);
    return false;
  }
  Connection probe = std::move(probe_->connection);
  forget_probe(now);
  probe.seen.patience.on_answer(now - probe.asked_at, now);
  if (const ConnectionId replaced = endpoint.replace(std::move(probe)))
    fx.closes.push_back(replaced);
  // An attempt that the previous node couldn't relay may succeed through this one.
  for (Endpoint& other : endpoints_) {
    if (other.is_connecting()) std::erase(other.current()->relays, index);
  }
  return true;
}

void Router::close_probe(Instant now, Effects& fx) {
  fx.closes.push_back(probe_->connection.id);
  forget_probe(now);
}

// Unlike close_probe(), this doesn't lengthen the next delay.
void Router::drop_probe(Effects& fx) {
  if (probe_) fx.closes.push_back(std::exchange(probe_, std::nullopt)->connection.id);
}

void Router::forget_probe(Instant now) {
  probe_.reset();
  probes_.on_ended(now);
}

}  // namespace holdfast::client

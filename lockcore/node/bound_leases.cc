#include "lockcore/node/bound_leases.h"

#include <utility>

namespace holdfast::node {

void BoundLeases::bind(base::LeaseId lease, uint64_t connection) {
  const auto found = connections_.find(lease);
  if (found != connections_.end() && found->second == connection) return;
  remove(lease);
  connections_.emplace(lease, connection);
  leases_[connection].insert(lease);
}

void BoundLeases::remove(base::LeaseId lease) {
  const auto found = connections_.find(lease);
  if (found == connections_.end()) return;
  const auto bound = leases_.find(found->second);
  bound->second.erase(lease);
  if (bound->second.empty()) leases_.erase(bound);
  connections_.erase(found);
}

BoundLeases::Leases BoundLeases::take(uint64_t connection) {
  const auto found = leases_.find(connection);
  if (found == leases_.end()) return {};
  Leases bound = std::move(found->second);
  leases_.erase(found);
  for (const base::LeaseId lease : bound) connections_.erase(lease);
  return bound;
}

}  // namespace holdfast::node

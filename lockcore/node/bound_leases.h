// BoundLeases: which leases end with which connection (dropOnDisconnect): the one on which they
// were renewed last.
#pragma once

#include <cstdint>
#include <unordered_map>
#include <unordered_set>

#include "lockcore/base/ids.h"

namespace holdfast::node {

class BoundLeases {
 public:
  using Leases = std::unordered_set<base::LeaseId>;

  void bind(base::LeaseId lease, uint64_t connection);
  void remove(base::LeaseId lease);  // it has ended
  // The connection has ended: those that were bound to it.
  Leases take(uint64_t connection);
  size_t size() const { return connections_.size(); }

 private:
  // Each lease of one is in the other.
  std::unordered_map<base::LeaseId, uint64_t> connections_;
  std::unordered_map<uint64_t, Leases> leases_;
};

}  // namespace holdfast::node

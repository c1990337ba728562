// Youth: decides whether a node that has just started lets another voter run for leader first (P7).
// Its clients are still reconnecting, and their TLS handshakes could cost them their leases if it
// won. Safety doesn't depend on this.
#pragma once

#include "lockcore/base/ids.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class Youth {
 public:
  Youth(const Options& options, base::Instant start) : until_(start + options.youth) {}

  void on_leader_heard(base::NodeId leader);
  // This node has become a candidate, or has promised a candidate's ballot.
  void on_election();
  bool should_yield(const Membership& members, base::Instant now) const;

 private:
  base::Instant until_;
  base::NodeId leader_;  // the last one; 0 if an election has begun since
  bool has_heard_leader_ = false;
};

}  // namespace holdfast::paxos

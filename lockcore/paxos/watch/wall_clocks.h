// WallClocks: warns about wall clocks that differ from this node's by more than a second.
//
// No decision depends on the wall clock. But the timestamps of the history, grants and waits come
// from the node that led at the time, so people who compare them should know about a difference. A
// peer's reading is compared with the whole interval from sending the ClockQuery to receiving the
// reply, so a slow network causes no false warning.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"

namespace holdfast::paxos {

class WallClocks {
 public:
  void set_own(uint64_t unix_ms, base::Instant now);
  uint64_t own_ms(base::Instant now) const;  // 0: not set yet

  void on_reply(base::NodeId from, const ClockReply& message, base::Instant now);
  void forget(base::NodeId peer) { peers_.erase(peer); }
  // Logs the changes since the last call, and updates trouble().
  void report(const Membership& members, Effects& fx);
  const std::string& trouble() const { return trouble_; }  // describes the clocks that differ

 private:
  struct Difference {
    int64_t ahead_ms = 0;  // relative to this node's wall clock; 0: they agree
    bool is_reported = false;
  };

  base::Duration unix_offset_;  // unix time minus `now`; 0: not set yet
  std::map<base::NodeId, Difference> peers_;
  std::string trouble_;
};

}  // namespace holdfast::paxos

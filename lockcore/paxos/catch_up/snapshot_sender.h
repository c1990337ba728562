// SnapshotSender: serves requests for parts of a snapshot, and tracks which log rows the receivers
// will need afterwards (P6, S4).
#pragma once

#include <cstddef>
#include <map>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class SnapshotSender {
 public:
  explicit SnapshotSender(const Options& options) : election_(options.election) {}

  // `first_retained` is the first slot of this node's log. If `from` is the only receiver, it gets
  // a snapshot of slot `at_least` or later.
  void on_fetch(base::NodeId from, const SnapshotFetch& message, base::Slot first_retained,
                base::Slot at_least, base::Instant now, Effects& fx);
  void on_read(base::NodeId peer, base::SnapshotId asked, base::SnapshotPart part,
               base::Instant now, Effects& fx);
  // The first slot that a receiver will fetch, or kMaxCounter if there is no receiver.
  base::Slot first_needed() const;

  void on_tick(base::Instant now);  // forgets the receivers that stopped asking
  base::Instant next_tick() const;

 private:
  struct Receiver {
    base::Slot slot;  // of its snapshot
    base::Instant forget_at;
    size_t reads = 0;  // SnapshotReads in progress
  };

  base::Duration election_;
  std::map<base::NodeId, Receiver> receivers_;
};

}  // namespace holdfast::paxos

#include "lockcore/paxos/catch_up/snapshot_sender.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

namespace {

constexpr int64_t kSenderPatience = 10;  // election timeouts without a request

}  // namespace

void SnapshotSender::on_fetch(base::NodeId from, const SnapshotFetch& message,
                              base::Slot first_retained, base::Slot at_least, base::Instant now,
                              Effects& fx) {
  if (message.offset >= base::kMaxSnapshotBytes || message.max_bytes == 0) return;
  // The snapshot's slot is unknown until the first part is read. Until then, retain the whole log.
  const Receiver unknown{{first_retained.value - 1}, {}, 0};
  Receiver& receiver = receivers_.try_emplace(from, unknown).first->second;
  receiver.forget_at = now + election_ * kSenderPatience;
  if (receiver.reads >= base::kSnapshotPartsInFlight) return;  // the peer will ask again
  ++receiver.reads;
  // Opening a newer snapshot would make the other receivers start over. So if there are any, accept
  // every snapshot whose following slots are still in this node's log.
  if (receivers_.size() > 1) at_least = unknown.slot;
  const size_t bytes = std::min<uint64_t>(message.max_bytes, base::kSnapshotPartBytes);
  fx.snapshot_reads.push_back({from, message.id, message.offset, bytes, at_least});
}

void SnapshotSender::on_read(base::NodeId peer, base::SnapshotId asked, base::SnapshotPart part,
                             base::Instant now, Effects& fx) {
  if (const auto known = receivers_.find(peer); known != receivers_.end()) {
    Receiver& receiver = known->second;
    receiver.reads -= std::min<size_t>(receiver.reads, 1);
    receiver.forget_at = now + election_ * kSenderPatience;
    if (part.id != 0) receiver.slot = part.slot;
  }
  fx.send(peer, SnapshotReply{asked, std::move(part)});
}

base::Slot SnapshotSender::first_needed() const {
  base::Slot first{kMaxCounter};
  for (const auto& [peer, receiver] : receivers_) first = std::min(first, receiver.slot.next());
  return first;
}

void SnapshotSender::on_tick(base::Instant now) {
  std::erase_if(receivers_, [now](const auto& known) { return now >= known.second.forget_at; });
}

base::Instant SnapshotSender::next_tick() const {
  base::Instant next = base::kNever;
  for (const auto& [peer, receiver] : receivers_) next = std::min(next, receiver.forget_at);
  return next;
}

}  // namespace holdfast::paxos

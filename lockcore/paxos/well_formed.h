// Checks on values that come from other nodes. A message that fails one is dropped.
#pragma once

#include <cstdint>

#include "lockcore/base/limits.h"
#include "lockcore/base/log_row.h"

namespace holdfast::paxos {

// No working node reaches this round or slot. Sums of smaller numbers don't overflow.
constexpr uint64_t kMaxCounter = uint64_t{1} << 62;

inline bool well_formed(const base::Ballot& ballot) {
  return ballot.round != 0 && ballot.round < kMaxCounter && ballot.node;
}

// The entry is complete, and this version knows its kind.
inline bool well_formed(const base::Entry& entry) {
  return entry.kind <= base::EntryKind::kReconfigure && entry.value != nullptr && entry.slot &&
         entry.slot.value < kMaxCounter && well_formed(entry.ballot) &&
         entry.value->size() <= base::kMaxPeerMessageBytes &&
         (entry.kind != base::EntryKind::kNoOp || entry.value->empty());
}

// Only the node that a ballot names may speak in it.
inline bool is_ballot_of(base::NodeId node, const base::Ballot& ballot) {
  return well_formed(ballot) && ballot.node == node;
}

}  // namespace holdfast::paxos

// Digests of events and of the whole state: equal on all nodes at equal slots (M1).
#pragma once

#include <cstdint>
#include <functional>

#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

// The digest of all events up to this one, from that of those before it.
uint64_t chain_event(uint64_t digest, const base::EventRow& event);

// `rows` in canonical order.
uint64_t digest_of(const base::StateRows& rows);
// The same of a state that `read` hands to its argument piece by piece.
using TakePiece = std::function<void(base::StatePiece)>;
uint64_t digest_of_pieces(const std::function<void(const TakePiece&)>& read);

}  // namespace holdfast::locks

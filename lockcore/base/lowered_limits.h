// Limits that no simulated run would reach in their real size: the simulator sets them, lower, for
// a seed. In builds without its deliberate bugs (mutant.h) they are constants.
#pragma once

#include <cstddef>

#include "lockcore/base/limits.h"

namespace holdfast::base {

struct Limits {
  size_t slots_in_flight = kMaxSlotsInFlight;
  size_t bytes_in_flight = kMaxBytesInFlight;
  size_t ends_per_batch = kMaxEndsPerBatch;
  size_t unapplied_slots = kMaxUnappliedSlots;
  size_t unrecorded_events = kMaxUnrecordedEvents;
  size_t batch_commands = kMaxBatchCommands;
  // Leases that end by one command: few enough that other clients' requests, and the answers to
  // those who waited, come in between when very many end at once.
  size_t expirations_at_once = 1'000;
  // Closed leases may outnumber twice the living by so many in the buckets of a leader's clock.
  size_t closed_in_clock = 4'096;
};
static_assert(Limits().expirations_at_once <= kMaxExpirationsPerCommand);

#ifdef HOLDFAST_MUTANTS
inline Limits limits;
#else
constexpr Limits limits;
#endif

}  // namespace holdfast::base

// Draws the faults of a seed: which kinds there are in it, how often, how hard (swarm testing).
#pragma once

#include "lockcore/paxos/message.h"
#include "tests/sim/fault.h"
#include "tests/sim/options.h"

namespace holdfast::sim {

// By time. They come between kCalmStartMs and the end of options.run_ms; before, the founders
// crash.
Faults draw_faults(const Options& options);

// As the faults that concern one kind of messages name it.
inline int64_t kind_of(const paxos::Message& message) {
  return static_cast<int64_t>(message.index());
}

}  // namespace holdfast::sim

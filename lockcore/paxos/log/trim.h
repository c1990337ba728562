// Trimming: which old rows of the log are deleted (S3).
//
// A row is deleted only once state.db durably holds its effect. Rows within the configured limits
// are retained, and up to kLogForFollowers times as much while another node still needs them.
#pragma once

#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// Returns the first slot to retain after the next write, or 0 to retain all rows. `needed` is the
// first slot that another node may still request.
base::Slot first_to_retain(const Log& log, const Options& options, base::Slot needed);

// The slot of the oldest snapshot that is worth sending. The receiver of an older snapshot would
// need log rows that are about to be trimmed.
base::Slot oldest_useful_snapshot(const Log& log, const Options& options);

}  // namespace holdfast::paxos

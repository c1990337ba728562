// Trimming: which old rows of the log are deleted (S3).
//
// A row is deleted only when state.db durably holds its effect. Rows within the limits of the
// settings stay. kLogForFollowers times as much stays while another node still needs it.
#pragma once

#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// The first row that stays after the next write. `needed` is the first slot that another node may
// still ask for. 0: all rows stay.
base::Slot first_to_retain(const Log& log, const Options& options, base::Slot needed);

// The oldest snapshot that is worth sending. The rows above an older one would be trimmed at once.
base::Slot oldest_useful_snapshot(const Log& log, const Options& options);

}  // namespace holdfast::paxos

// Feature levels: what a build knows of the replicated log, so that builds may differ while a cell
// is upgraded node by node (M2).
//
//   level  came with it
//   1      every command through SetPolicy
//   2      AdoptLease; OpenLease with a reason of more than 256 bytes
//   3      CloseLease with a note; OpenLease with a caller; Batch.level, with which large leases
//          end and long queues are served in slices, leases count their losses, and every deadlock
//          through semaphores is found
//
// Whoever adds a kind of command, or a field that changes what one does, adds a line here, raises
// kFeatureLevel, and says in locks::level_of() which commands need it. What nodes that don't know
// it may ignore needs no level: fields of hellos, answers, status. But the limits that apply() goes
// by do: tests/tidy/replicated_limits_test.py lists them.
//
// A cell has a level too, as part of its configuration (config.h). It is founded with the least of
// its nodes', and an operator raises it (node/admin.cc) when all members know more. It never goes
// down. Until it is raised no command of a higher level is in the log, so every node may go back to
// the build that it came from.
#pragma once

#include "lockcore/base/ids.h"

namespace holdfast::base {

using FeatureLevel = Id<struct FeatureTag>;

constexpr FeatureLevel kFirstLevel{1};
constexpr FeatureLevel kBoundedWorkLevel{3};
constexpr FeatureLevel kFeatureLevel{3};  // of this build

}  // namespace holdfast::base

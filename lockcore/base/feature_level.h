// Feature levels: what a build knows of the replicated log, so that builds may differ while a cell
// is upgraded node by node (M2).
//
//   level  came with it
//   1      every command through SetPolicy
//   2      AdoptLease; OpenLease with a reason of more than 256 bytes
//   3      CloseLease with a note; OpenLease with a caller; Batch.level, with which large leases
//          end and long queues are served in slices, leases count their losses, and every deadlock
//          through semaphores is found
//   4      proven names in commands, and the rules: SetRule, EnableRules, ClaimLease; SetLeaseTtl,
//          SetCapacity; OpenLease with a minimum hold; Acquire and Release with a maximum hold
//   5      permit numbers; rules for @tls:any, uri: and dns: names; the proven name of a forced
//          release, a close and a Reconfigure; an expired certificate acts for its own name only;
//          a minimum hold ends with the right to its lock
//   6      Release with a note; the note of a close also reaches holds that end later;
//          RegisterClient with a ticket; Acquire under a lease that is being opened
//   7      a forced hold blocks others until its holder has stopped; a put can't take a key's lease
//          away; a key's event names its writer
//
// A release that adds a command, or a field that changes what one does, adds a line here and raises
// kFeatureLevel. Each command names its level in its traits (locks/command.h). Fields that older
// nodes may ignore need no level: those of hellos, answers and status. The limits that apply() uses
// do need one: tests/tidy/replicated_limits_test.py lists them.
//
// A cell has a level too, as part of its configuration (config.h). It is founded with the least of
// its nodes', and an operator raises it (node/member_changes.cc) when all members know more. It
// never goes down. Until it is raised no command of a higher level is in the log, so every node may
// go back to the build that it came from.
#pragma once

#include "lockcore/base/ids.h"

namespace holdfast::base {

using FeatureLevel = Id<struct FeatureTag>;

constexpr FeatureLevel kFirstLevel{1};
constexpr FeatureLevel kAdoptionLevel{2};
constexpr FeatureLevel kBoundedWorkLevel{3};
constexpr FeatureLevel kRulesLevel{4};
constexpr FeatureLevel kPermitNumbersLevel{5};
constexpr FeatureLevel kEndNotesLevel{6};
constexpr FeatureLevel kShortWayLevel{6};
constexpr FeatureLevel kForcedWaitLevel{7};
constexpr FeatureLevel kKeyWritersLevel{7};
constexpr FeatureLevel kFeatureLevel{7};  // of this build

}  // namespace holdfast::base

// Handles nodes with different --heartbeat and --election settings, which each hello reports.
//
// A follower extends its timeout for a leader with a longer heartbeat interval. Other mismatches
// only cost time, for example when one node always times out first, so they cause only a warning.
#pragma once

#include <string>

#include "lockcore/base/time.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// How long this peer may be silent as a leader or candidate. The caller uses its own election
// timeout if that is longer. Zero: the peer is an older build that doesn't report its timers.
base::Duration longest_silence_of(const Peer& peer);

// Describes how the peer's timers conflict with this node's. Empty: they don't, or are unknown.
std::string timer_trouble_with(const Options& own, const Hello& peer);
// Returns timer_trouble_with() for the first connected peer whose timers conflict.
std::string timer_trouble(const Options& own, const Membership& members);

}  // namespace holdfast::paxos

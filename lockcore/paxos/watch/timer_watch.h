// Nodes with different --heartbeat and --election. Each hello tells the sender's timers.
//
// A follower adapts to a leader that beats too slowly for it. Other differences only cost time, as
// when the node with the shortest timeout always asks to lead first. So they get a warning.
#pragma once

#include <string>

#include "lockcore/base/time.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

// How long this peer may be silent while it leads or asks to lead, if that is above the listener's
// own election timeout. Zero: an older build doesn't tell its heartbeat.
base::Duration longest_silence_of(const Peer& peer);

// In words, how this peer's timers don't fit this node's. Empty: they fit, or they are unknown.
std::string timer_trouble_with(const Options& own, const Hello& peer);
// The same for the first connected peer whose timers don't fit.
std::string timer_trouble(const Options& own, const Membership& members);

}  // namespace holdfast::paxos

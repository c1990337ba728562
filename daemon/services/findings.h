// Evaluates a node's health, as a pure function from facts to findings. No other code does that.
//
// `lockctl status`, the console, /readyz, the service manager, the log and holdfast_finding only
// display the findings. Each code has a heading in docs/troubles.md.
#pragma once

#include <array>
#include <string_view>
#include <vector>

#include "daemon/services/facts.h"
#include "rpc/results/cell_status.h"

namespace holdfast::daemon {

// The lines of /readyz?verbose.
constexpr std::array<std::string_view, 4> kReadyChecks = {"leader", "caught up", "whole", "disk"};

// The properties that all findings with one code share.
struct FindingKind {
  const char* code;  // never changes once it is released
  const char* severity;
  std::string_view fails = {};  // the entry of kReadyChecks that fails, if any
  bool stops_clients = false;   // a renewal through this node would fail
  bool costs_vote = false;      // mayFail doesn't count this node's vote
  bool is_error = false;        // logged as an error instead of a warning
  bool always_warns = false;    // logged as a warning, although it is a note
  const char* ended = nullptr;  // replaces the default log message when the finding clears
  // The status field that also shows the finding, for clients that predate findings.
  enum class Field : uint8_t { kNone, kDiskTrouble, kAccessWarnings } field = Field::kNone;
};

struct Verdict {
  const FindingKind* kind;
  Finding finding;
  base::NodeId peer = {};  // the other node, if the finding is about a link
};

// Returns the findings, the most severe first.
std::vector<Verdict> judge(const Facts& facts);
// Whether the member has responded recently enough to count as up.
bool is_heard(const Facts& facts, const LinkFacts& link);
// Whether the member has been unresponsive for so long that it or its link counts as down.
bool is_down(const Facts& facts, const LinkFacts& link);

}  // namespace holdfast::daemon

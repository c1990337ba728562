// The only judge of a node's health: a pure function from facts to findings.
//
// `lockctl status`, the console, /readyz, the service manager, the log and holdfast_finding only
// display what it finds. Each code has a heading in docs/troubles.md.
#pragma once

#include <array>
#include <string_view>
#include <vector>

#include "daemon/services/facts.h"
#include "rpc/results/cell_status.h"

namespace holdfast::daemon {

// The lines of /readyz?verbose.
constexpr std::array<std::string_view, 4> kReadyChecks = {"leader", "caught up", "whole", "disk"};

// What a finding means to its displays.
struct FindingKind {
  const char* code;  // never changes once it is released
  const char* severity;
  std::string_view fails = {};  // one of kReadyChecks: this node isn't fit
  bool stops_clients = false;   // a renewal through this node would fail
  bool costs_vote = false;      // mayFail doesn't count on this node
  bool is_error = false;        // in the log, instead of a warning
  bool always_warns = false;    // in the log, although it is a note
  const char* ended = nullptr;  // what the log says at its end, if not the usual
  // The released field of the status that also shows it, to older clients.
  enum class Field : uint8_t { kNone, kDiskTrouble, kAccessWarnings } field = Field::kNone;
};

struct Verdict {
  const FindingKind* kind;
  Finding finding;
  base::NodeId peer = {};  // the other end, if it is about a link
};

// The gravest first.
std::vector<Verdict> judge(const Facts& facts);
// The member has answered so lately that it must be up.
bool is_heard(const Facts& facts, const LinkFacts& link);
// The member has been silent for so long that it or its link must be down.
bool is_down(const Facts& facts, const LinkFacts& link);
// How many more voters may fail, as far as the leader knows without asking them.
size_t may_fail(const Facts& facts, const std::vector<Verdict>& found);

}  // namespace holdfast::daemon

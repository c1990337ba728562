// The text form of a ballot, for logs, status and messages: "7.2" is round 7 of node 2.
#pragma once

#include <fmt/format.h>

#include <string>

#include "lockcore/base/ballot.h"

namespace holdfast::base {

inline std::string ballot_text(const Ballot& ballot) {
  return fmt::format("{}.{}", ballot.round, ballot.node.value);
}

}  // namespace holdfast::base

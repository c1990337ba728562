// The stable code with which a node reports that it has lost its own votes (P10).
#pragma once

#include <string>

namespace holdfast::base {

// `kubectl holdfast replace` deletes the volume of a node that exits with such a reason, so don't
// use it for data that can be put back. The code is part of the reason, because the reason is all
// that log.db stores, and a restarted node must report the code again.
inline std::string data_lost(const std::string& reason) {
  return "data_lost: " + reason;
}

}  // namespace holdfast::base

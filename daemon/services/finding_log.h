// Logs each finding when it appears, and again when it is resolved.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "daemon/services/findings.h"
#include "daemon/system/log.h"

namespace holdfast::daemon {

class FindingLog {
 public:
  // `found` is the complete list of the node's current findings.
  void update(const std::vector<Verdict>& found, base::Instant now);

 private:
  struct Seen {
    const FindingKind* kind;
    base::Instant since;
    bool is_logged = false;
  };
  std::map<std::string, Seen> seen_;  // by code, severity, node and peer
  Throttle flapping_{base::Duration::from_ms(10'000)};
};

}  // namespace holdfast::daemon

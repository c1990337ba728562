// /livez and /readyz: whether this node does its part, and if not, why, in words.
#pragma once

#include <string>
#include <vector>

#include "daemon/watch/http_server.h"
#include "lockcore/node/node.h"

namespace holdfast::daemon {

struct Check {
  const char* name;
  std::string trouble;  // in words; empty: all is well
};

// What a node needs to serve clients, and to be counted on when another one is taken down.
std::vector<Check> readiness(const node::Node& node, base::NodeId awaited_dialler, bool has_room,
                             base::Instant now);

// 200 if no check found trouble, else 503 with the reasons, one a line. `verbose`: all checks.
HttpAnswer tell_checks(const std::vector<Check>& checks, bool verbose);

}  // namespace holdfast::daemon

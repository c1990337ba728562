// /livez and /readyz: a node's findings as the answer to a probe.
#pragma once

#include <vector>

#include "daemon/services/findings.h"
#include "daemon/watch/http_server.h"

namespace holdfast::daemon {

HttpAnswer answer_livez(const HttpRequest& request);
// 200, or 503 with the reasons, one a line. The question is whether another node may stop now. With
// ?for=clients it is whether a renewal through this node would succeed.
HttpAnswer answer_readyz(const HttpRequest& request, const std::vector<Verdict>& found);

}  // namespace holdfast::daemon

// GET /v1/status: this node queries every member, as `lockctl status` does.
#pragma once

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

Handler get_status;

}  // namespace holdfast::daemon::http

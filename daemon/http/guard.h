// Keeps web pages from reaching a cell through their visitor's browser.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/http/message.h"
#include "lockcore/base/config.h"

namespace holdfast::daemon::http {

// Against DNS rebinding: a page's own domain may come to point at a node. TLS and unix sockets
// don't need this check. `listed` is the setting http-hosts.
std::optional<Answer> refuse_host(const Request& request, const std::vector<base::Member>& members,
                                  const std::vector<std::string>& listed);
// Browsers add an Origin to every request but GET and HEAD.
std::optional<Answer> refuse_origin(const Request& request);
// A form can't send JSON, and a script may only after a preflight, which no node allows.
std::optional<Answer> refuse_type(const Request& request);

}  // namespace holdfast::daemon::http

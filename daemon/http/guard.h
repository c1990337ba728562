// Keeps web pages from reaching a cell through their visitor's browser.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "daemon/http/message.h"
#include "lockcore/base/config.h"

namespace holdfast::daemon::http {

// Prevents DNS rebinding, in which a web page's domain is made to resolve to a node. TLS and unix
// sockets don't need this check. `listed` is the setting http-hosts.
std::optional<Answer> refuse_host(const Request& request, const std::vector<base::Member>& members,
                                  const std::vector<std::string>& listed);
// Rejects writes from browsers, which add an Origin header to every request except GET and HEAD.
std::optional<Answer> refuse_origin(const Request& request);
// Requires the JSON content type for a POST. An HTML form can't send that type, and a script from
// another origin would need a CORS preflight request, which this server rejects.
std::optional<Answer> refuse_type(const Request& request);

}  // namespace holdfast::daemon::http

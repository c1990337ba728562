// Serves a node's web console on loopback, by proxying GET requests with this user's certificate.
#pragma once

#include <functional>
#include <string>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// Passes the page's URL to `on_listening`, and then serves until the process is terminated.
[[noreturn]] void relay_console(const Location& location,
                                const std::function<void(const std::string&)>& on_listening);

}  // namespace holdfast::cli

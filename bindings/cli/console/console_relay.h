// Serves a node's console on loopback: it passes a browser's GETs on, with this user's certificate.
#pragma once

#include <functional>
#include <string>

#include "holdfast/holdfast.h"

namespace holdfast::cli {

// Gives `on_listening` the page's address, and then serves until the process is ended.
[[noreturn]] void relay_console(const Location& location,
                                const std::function<void(const std::string&)>& on_listening);

}  // namespace holdfast::cli

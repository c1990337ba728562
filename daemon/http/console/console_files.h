// The console's page, styles and scripts, which are compiled into the daemon.
#pragma once

#include <string_view>

namespace holdfast::daemon {

struct ConsoleFile {
  std::string_view path;
  std::string_view type;
  std::string_view bytes;
};

// The page may load and ask only its own node, and no other page may frame it.
constexpr std::string_view kConsolePolicy =
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

// Null if there is none at this path. The page itself is "/".
const ConsoleFile* find_console_file(std::string_view path);

}  // namespace holdfast::daemon

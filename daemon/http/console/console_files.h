// The console's page, styles and scripts, which are compiled into the daemon.
#pragma once

#include <string_view>

namespace holdfast::daemon {

struct ConsoleFile {
  std::string_view path;
  std::string_view type;
  std::string_view bytes;
};

// Content-Security-Policy: the page may contact only its own origin, and can't be framed.
constexpr std::string_view kConsolePolicy =
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

// Returns null if there is no file at this path. The HTML page is at "/".
const ConsoleFile* find_console_file(std::string_view path);

}  // namespace holdfast::daemon

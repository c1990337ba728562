// Writes to stderr without stdio, whose lock would block the program's own output and exit() behind
// a full pipe.
#pragma once

#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>

namespace holdfast::client {

// Uses a single write if possible, so that lines from several processes don't interleave. Errors
// are ignored, because there is nowhere to report them.
inline void write_to_stderr(std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = ::write(STDERR_FILENO, text.data(), text.size());
    if (written > 0) {
      text.remove_prefix(static_cast<size_t>(written));
    } else if (written < 0 && (errno == EAGAIN || errno == EINTR)) {
      pollfd room{STDERR_FILENO, POLLOUT, 0};  // another process may have set O_NONBLOCK
      poll(&room, 1, -1);
    } else {
      return;
    }
  }
}

}  // namespace holdfast::client

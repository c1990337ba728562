#include "daemon/watch/sd_notify.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>

#include "daemon/system/log.h"

namespace holdfast::daemon {

bool notify_service_manager(std::string_view state) {
  const char* path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || path[0] == '\0') return true;
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  size_t length = std::strlen(path);
  if (length >= sizeof(address.sun_path)) {
    log_warn("NOTIFY_SOCKET is too long for a socket's path", {{"path", path}});
    return true;
  }
  std::memcpy(address.sun_path, path, length);
  if (path[0] == '@') address.sun_path[0] = '\0';  // a socket in the abstract name space
  int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + length);
  ssize_t sent = fd < 0 ? -1
                        : sendto(fd, state.data(), state.size(), MSG_NOSIGNAL,
                                 reinterpret_cast<const sockaddr*>(&address), size);
  const bool is_full = sent < 0 && errno == EAGAIN;
  if (sent < 0 && !is_full) {
    log_warn("can't notify the service manager", {{"path", path}, {"error", std::strerror(errno)}});
  }
  if (fd >= 0) ::close(fd);
  return !is_full;
}

}  // namespace holdfast::daemon

#include "daemon/system/signals.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>

#include "daemon/exit_codes.h"
#include "lockcore/base/assert.h"

namespace holdfast::daemon {
namespace {

int signal_bell = -1;  // an eventfd
std::atomic<bool> loop_takes_signals{false}, stop_asked{false}, reload_asked{false};

void on_signal(int number) {
  const int saved = errno;
  if (number == SIGHUP) {
    reload_asked = true;
  } else {
    stop_asked = true;
    if (!loop_takes_signals) _exit(kExitDone);
    std::signal(SIGTERM, SIG_DFL);
    std::signal(SIGINT, SIG_DFL);
  }
  eventfd_write(signal_bell, 1);
  errno = saved;
}

}  // namespace

void catch_signals() {
  signal_bell = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  HF_ASSERT(signal_bell >= 0);
  for (const int number : {SIGTERM, SIGINT, SIGHUP}) std::signal(number, on_signal);
}

Signals::Signals(uv_loop_t& loop, std::function<void()> stop, std::function<void()> reload)
    : watcher_(loop, signal_bell, [stop = std::move(stop), reload = std::move(reload)](int, int) {
        eventfd_t rings = 0;
        eventfd_read(signal_bell, &rings);
        if (reload_asked.exchange(false)) reload();
        if (stop_asked) stop();
      }) {
  watcher_.watch(UV_READABLE);
  loop_takes_signals = true;
}

Signals::~Signals() {
  loop_takes_signals = false;
}

bool Signals::stop_was_asked() {
  return stop_asked;
}

}  // namespace holdfast::daemon

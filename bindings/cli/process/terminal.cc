#include "bindings/cli/process/terminal.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

namespace holdfast::cli {

Terminal::Terminal() : fd_(open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY)) {}

bool Terminal::ours() const {
  return fd_.get() >= 0 && tcgetpgrp(fd_.get()) == getpgrp();
}

bool Terminal::is_hangup(pid_t sender) const {
  const bool is_gone = fd_.get() >= 0 && tcgetpgrp(fd_.get()) < 0;
  return is_gone && (sender == parent_ || sender == getsid(0));
}

bool Terminal::interactive() const {
  return fd_.get() >= 0 && isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
}

void Terminal::give(pid_t group) {
  given_ = fd_.get() >= 0 && tcsetpgrp(fd_.get(), group) == 0;
}

void Terminal::take_back(pid_t from) {
  if (fd_.get() < 0 || tcgetpgrp(fd_.get()) != from) return;
  tcsetpgrp(fd_.get(), getpgrp());
  given_ = false;
}

void Terminal::take_back_from_the_dead() {
  if (!given_) return;
  const pid_t group = tcgetpgrp(fd_.get());
  if (group > 1 && kill(-group, 0) != 0 && errno == ESRCH) take_back(group);
}

}  // namespace holdfast::cli

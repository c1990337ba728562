// holdfastd: one node of a cell.
#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <exception>

#include "daemon/config/config.h"
#include "daemon/exit_codes.h"
#include "daemon/serve.h"
#include "daemon/system/freed_at_once.h"
#include "daemon/system/log.h"

using namespace holdfast::daemon;

namespace {

// Memory that a burst leaves free is soon needed by the next one. mimalloc gives it back after 25
// ms and has it faulted in anew: a tenth of what a leader does while very many leases end.
void keep_free_memory_a_while() {
#ifdef HOLDFAST_MIMALLOC
  mi_option_set(kFreeingDelay, 2'000);  // ms
#endif
}

// A closed one would be given to the next file that is opened, and the log would be written there.
void open_standard_streams() {
  for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; ++fd) {
    if (fcntl(fd, F_GETFD) < 0) open("/dev/null", O_RDWR);
  }
}

}  // namespace

int main(int argc, char** argv) try {
  std::signal(SIGHUP, SIG_IGN);  // the configuration is about to be read anyway
  open_standard_streams();
  keep_free_memory_a_while();
  auto read = [&] { return read_configuration(argc, argv, environ); };
  Invocation invocation = read();
  if (invocation.action == Invocation::Action::kServe) return serve(invocation.config, read);
  for (const std::string& warning : invocation.config.warnings) {
    print_without_log(LogLevel::kWarn, "holdfastd: warning: " + warning + "\n");
  }
  if (invocation.action == Invocation::Action::kFail) {
    print_without_log(LogLevel::kError, invocation.text);
  } else {
    std::fputs(invocation.text.c_str(), stdout);
  }
  return invocation.exit_code;
} catch (const std::exception& exception) {
  print_without_log(LogLevel::kError,
                    std::string("holdfastd: exiting because of a bug: ") + exception.what() + "\n");
  return kExitBug;
}

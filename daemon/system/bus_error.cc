#include "daemon/system/bus_error.h"

#include <unistd.h>

#include <csignal>

#include "daemon/exit_codes.h"
#include "daemon/system/log.h"

namespace holdfast::daemon {
namespace {

// The signal interrupts a memcpy to the mapped page, never the logger, so it is safe to log here.
void end_by_bus_error(int) {
  log_error("the disk is full or failing: exiting immediately",
            {{"event", "disk_failed"},
             {"reason",
              "can't write to a memory-mapped file; free some space, or check the disk and the "
              "kernel's log, and start the node again"}});
  _exit(kExitIo);
}

}  // namespace

void end_on_bus_errors() {
  struct sigaction action {};
  action.sa_handler = &end_by_bus_error;
  sigaction(SIGBUS, &action, nullptr);
}

}  // namespace holdfast::daemon

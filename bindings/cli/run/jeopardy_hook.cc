#include "bindings/cli/run/jeopardy_hook.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include <array>
#include <chrono>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/run/child.h"

namespace holdfast::cli {

void JeopardyHook::tell(State state, Deadline deadline) {
  constexpr std::array kEvents{"safe", "jeopardy", "suspended", "lost"};
  if (told_ == State::lost || std::exchange(told_, state) == state) return;
  run(kEvents.at(static_cast<size_t>(state)), deadline);
}

void JeopardyHook::run(const char* event, Deadline deadline) {
  if (command_.empty()) return;
  if (before_run_) before_run_();
  auto environment = environment_;
  std::erase_if(environment, [](const auto& each) { return each.first == "HOLDFAST_DEADLINE"; });
  const auto left =
      std::chrono::duration_cast<std::chrono::milliseconds>(deadline.remaining()).count();
  environment.emplace_back("HOLDFAST_DEADLINE", std::to_string(deadline.unix_ms()));
  environment.emplace_back("HOLDFAST_EVENT", event);
  environment.emplace_back("HOLDFAST_LEFT_MS", std::to_string(left));
  // The command comes first: what goes wrong here must not end it.
  try {
    // Asked beforehand, since waiting for the child's exec could block.
    if (access("/bin/sh", X_OK) != 0) throw Failure(kExitCannotRun, "internal", strerror(errno));
    // In our session, a surrounding run would terminate the hook before it has reported the loss.
    Child({"/bin/sh", "-c", command_}, environment, context_.inherited, Child::Own::session)
        .start();
  } catch (const Failure& failure) {
    context_.complain(failure.code(), std::string("cannot run --on-jeopardy: ") + failure.what());
  }
}

}  // namespace holdfast::cli

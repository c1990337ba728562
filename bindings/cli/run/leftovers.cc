#include "bindings/cli/run/leftovers.h"

#include <algorithm>
#include <string>

namespace holdfast::cli {
namespace {

constexpr size_t kMaxNamed = 5;

// "nginx (pid 12), sleep (pid 13) and 4 more"
std::string named(const std::vector<ProcessInfo>& processes) {
  std::string text;
  for (size_t i = 0; i < std::min(processes.size(), kMaxNamed); ++i) {
    text += (i == 0 ? "" : ", ") + std::string(processes[i].name()) + " (pid " +
            std::to_string(processes[i].pid) + ")";
  }
  if (processes.size() <= kMaxNamed) return text;
  return text + " and " + std::to_string(processes.size() - kMaxNamed) + " more";
}

}  // namespace

void Leftovers::report(const Context& context) const {
  std::vector<ProcessInfo> ended;
  std::vector<ProcessInfo> kept;
  for (const ProcessInfo& process : processes) {
    const bool in_group = process.group == group;
    // It is no news that a signal to a process group ends the group.
    if (cut_short && in_group) continue;
    const bool is_ended = reach() == Reach::all || (reach() == Reach::group && in_group);
    (is_ended ? ended : kept).push_back(process);
  }
  if (!ended.empty()) {
    const char* advice =
        "; start a service with systemctl or systemd-run, or keep such processes "
        "with --end-leftovers none";
    note(context, "ended what the command left running: " + named(ended) +
                      (cut_short || wish ? "" : advice));
  }
  if (kept.empty()) return;
  if (wish) return context.verbose("going on without the lock: " + named(kept));
  note_unless_quiet(
      context,
      "going on without the lock, outside of the command's process group: " + named(kept) +
          "; start a service with systemctl or systemd-run, or choose with --end-leftovers");
}

}  // namespace holdfast::cli

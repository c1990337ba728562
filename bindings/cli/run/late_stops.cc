#include "bindings/cli/run/late_stops.h"

#include <csignal>
#include <fstream>
#include <set>
#include <string>
#include <utility>

namespace holdfast::cli {
namespace {

constexpr int64_t kLateStopNs = 3'000'000'000;

bool is_stopped(const ProcessInfo& process) {
  const auto now = read_process(process.pid);
  return now && now->same_process(process) && now->stopped;
}

// A wrapper that is blocked on its output reads its signals much later.
bool has_unread_sigchld(pid_t pid) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string word; status >> word && word != "ShdPnd:";) {
  }
  uint64_t pending = 0;
  status >> std::hex >> pending;
  return (pending >> (SIGCHLD - 1) & 1U) != 0;
}

}  // namespace

void LateStops::watch(std::vector<ProcessInfo> resumed, int64_t now) {
  resumed_ = std::move(resumed);
  until_ = now + kLateStopNs;
}

void LateStops::undo(int64_t now) {
  std::set<pid_t> parents;
  std::set<pid_t> parents_of_stopped;
  for (const ProcessInfo& process : resumed_) {
    parents.insert(process.parent);
    const bool is_parent = parents.contains(process.pid);
    if (!is_stopped(process)) {
      if (is_parent && has_unread_sigchld(process.pid)) until_ = now + kLateStopNs;
    } else if (is_parent && !parents_of_stopped.contains(process.pid)) {
      send_signal(process, SIGCONT);
    } else {
      parents_of_stopped.insert(process.parent);
    }
  }
  if (now >= until_) resumed_.clear();
}

}  // namespace holdfast::cli

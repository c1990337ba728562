#include "bindings/cli/run/late_stops.h"

#include <algorithm>
#include <array>
#include <csignal>
#include <fstream>
#include <sstream>
#include <string>

namespace holdfast::cli {
namespace {

constexpr int64_t kLateStopNs = 3'000'000'000;

bool has_unread_sigchld(pid_t pid) {
  std::ifstream status("/proc/" + std::to_string(pid) + "/status");
  for (std::string word; status >> word && word != "ShdPnd:";) {
  }
  uint64_t pending = 0;
  status >> std::hex >> pending;
  return (pending >> (SIGCHLD - 1) & 1U) != 0;
}

// nullopt: the process is gone.
std::optional<bool> is_stopped(const ProcessInfo& process) {
  const auto now = read_process(process.pid);
  if (!now || !now->same_process(process)) return std::nullopt;
  return now->stopped;
}

bool has_stopped_child(pid_t parent) {
  std::array<char, 4096> buffer{};
  std::istringstream children{std::string(read_children(parent, buffer).value_or(""))};
  for (pid_t pid = 0; children >> pid;) {
    if (const auto child = read_process(pid); child && child->stopped) return true;
  }
  return false;
}

}  // namespace

void LateStops::watch(const std::vector<ProcessInfo>& resumed, int64_t now) {
  wrappers_.clear();
  for (const ProcessInfo& parent : resumed) {
    const auto child = std::ranges::find(resumed, parent.pid, &ProcessInfo::parent);
    if (child != resumed.end()) wrappers_.push_back({parent, *child});
  }
  until_ = now + kLateStopNs;
}

void LateStops::undo(int64_t now) {
  // Stop watching a parent whose child is gone. A wrapper has only one child, and must have been
  // running to reap it, so it needs no SIGCONT.
  std::erase_if(wrappers_, [](const Wrapper& each) { return !is_stopped(each.child).has_value(); });
  for (Wrapper& wrapper : wrappers_) {
    if (!wrapper.has_read_sigchld && !has_unread_sigchld(wrapper.process.pid)) {
      wrapper.has_read_sigchld = true;
      until_ = now + kLateStopNs;
    }
    const bool has_stopped_alone = now < until_ && is_stopped(wrapper.process) == true &&
                                   is_stopped(wrapper.child) == false &&
                                   !has_stopped_child(wrapper.process.pid);
    if (has_stopped_alone) send_signal(wrapper.process, SIGCONT);
  }
  if (now >= until_ && std::ranges::all_of(wrappers_, &Wrapper::has_read_sigchld))
    wrappers_.clear();
}

}  // namespace holdfast::cli

// The rule of all fences, and the one in memory.
#include <holdfast/fence.h>
#include <pthread.h>

#include <limits>
#include <map>
#include <mutex>

namespace holdfast {
namespace {

// One for all fences in memory. A fork waits for it: a child that got it locked by another thread
// could never use its copy of a fence.
std::mutex fences_mutex;
const int kFencesWatchForks = pthread_atfork(
    [] { fences_mutex.lock(); }, [] { fences_mutex.unlock(); }, [] { fences_mutex.unlock(); });

}  // namespace

void admit_token(FenceMarks& marks, std::string_view lock, uint64_t token, Mode mode) {
  if (token == 0 || token > static_cast<uint64_t>(std::numeric_limits<int64_t>::max())) {
    throw Error(Code::invalid_argument,
                std::to_string(token) +
                    " is no token: pass the grant's fencing token, an integer from 1 to 2^63-1");
  }
  if (static_cast<size_t>(mode) >= marks.size()) {
    throw Error(Code::invalid_argument, "invalid lock mode " +
                                            std::to_string(static_cast<int>(mode)) +
                                            ": pass a value of holdfast::Mode");
  }
  for (size_t other = 0; other < marks.size(); ++other) {
    const uint64_t seen = marks[other];
    if (seen <= token || go_together(mode, static_cast<Mode>(other))) continue;
    throw Error(Code::fenced,
                "token " + std::to_string(token) + " for '" + std::string(lock) +
                    "' is stale: this write comes after " + std::to_string(seen) +
                    " was accepted, so a newer holder was here first",
                {{"lock", std::string(lock)}, {"token", std::to_string(seen)}});
  }
  uint64_t& mine = marks[static_cast<size_t>(mode)];
  mine = std::max(mine, token);
}

struct Fence::State {
  std::map<std::string, FenceMarks, std::less<>> admitted;
};

Fence::Fence() : state_(std::make_unique<State>()) {}
Fence::~Fence() = default;

void Fence::admit(std::string_view lock, uint64_t token, Mode mode) {
  const std::lock_guard guard(fences_mutex);
  auto found = state_->admitted.find(lock);
  if (found == state_->admitted.end()) {
    found = state_->admitted.emplace(std::string(lock), FenceMarks{}).first;
  }
  admit_token(found->second, lock, token, mode);
}

}  // namespace holdfast

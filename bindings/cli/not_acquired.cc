#include "bindings/cli/not_acquired.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <future>
#include <memory>
#include <optional>
#include <vector>

#include "bindings/cli/text/names.h"
#include "rpc/results/why_text.h"

namespace holdfast::cli {
namespace {

constexpr milliseconds kLongestInquiry{2000};
constexpr size_t kMaxNamedBlockers = 3;

template <class Result>
class Inquiry {
 public:
  Callback<Result> callback() const {
    return [promise = promise_](std::optional<Result> result, const Error*) {
      promise->set_value(std::move(result));
    };
  }
  // Returns nullopt if the read failed or missed the deadline. Call it only once.
  std::optional<Result> answer(std::chrono::steady_clock::time_point deadline) {
    auto future = promise_->get_future();
    return future.wait_until(deadline) == std::future_status::ready ? future.get() : std::nullopt;
  }

 private:
  using Promise = std::promise<std::optional<Result>>;
  std::shared_ptr<Promise> promise_ = std::make_shared<Promise>();
};

// Uses the semaphore's actual capacity, because an administrator may have overridden the typed one.
bool has_room_for(const LockInfo& semaphore, uint64_t permits) {
  uint64_t taken = 0;
  for (const Holder& holder : semaphore.holders) taken += holder.permits;
  const bool is_cut = semaphore.holders.size() < semaphore.holder_count;
  return semaphore.holders.empty() || (!is_cut && taken + permits <= semaphore.capacity);
}

// Whether `blocker` blocks this request. The cell lists everything that would block an exclusive
// request, but a request in another mode, or for a semaphore, may be compatible with some of that.
bool blocks_request(const Blocker& blocker, const AcquireOptions& options, bool has_room) {
  if (blocker.kind != "holder" && blocker.kind != "waiter") return true;
  if (options.capacity != 0) return blocker.kind == "waiter" || !has_room;
  return !go_together(options.mode.mode(), mode_named(blocker.mode).value_or(Mode::exclusive));
}

// The blocker's line in `why`, without what the blocker itself is waiting for.
std::string line_about(Blocker blocker) {
  blocker.seen = false;
  blocker.blockers.clear();
  Why alone;
  alone.blockers.push_back(std::move(blocker));
  alone.text = rpc::why_text(alone);
  return lines_of(alone).front();
}

// The lines of `why` about this request's blockers. Returns nullopt if they are unknown, because
// the response has none of them but was truncated.
std::optional<std::vector<std::string>> blocker_lines(const Why& why, const AcquireOptions& options,
                                                      bool has_room) {
  std::vector<std::string> found;
  for (const Blocker& blocker : why.blockers) {
    // A listed waiter may be behind this request in the queue, so name a waiter only if no other
    // blocker was found.
    if (blocker.kind == "waiter" && !found.empty()) break;
    if (!blocks_request(blocker, options, has_room)) continue;
    found.push_back(line_about(blocker));
  }
  if (found.empty() && why.truncated) return std::nullopt;
  return found;
}

}  // namespace

std::string not_acquired_text(Cell& cell, const AcquireOptions& options, milliseconds timeout) {
  const auto deadline = std::chrono::steady_clock::now() + std::min(timeout, kLongestInquiry);
  const std::vector<LockWish> wishes = options.wishes();
  std::vector<Inquiry<Why>> inquiries(wishes.size());
  for (size_t i = 0; i < wishes.size(); ++i)
    cell.why_async(wishes[i].name, inquiries[i].callback());
  bool has_room = false;
  if (options.capacity != 0) {
    Inquiry<LockInfo> inquiry;
    cell.describe_async(options.lock, inquiry.callback());
    const std::optional<LockInfo> semaphore = inquiry.answer(deadline);
    has_room = semaphore && has_room_for(*semaphore, options.permits);
  }

  std::vector<std::string> wanted, blocked, blockers, further_blockers;
  bool is_all_known = true;
  for (size_t i = 0; i < wishes.size(); ++i) {
    wanted.push_back(shown_name(wishes[i].name));
    const std::optional<Why> why = inquiries[i].answer(deadline);
    const auto lines = why ? blocker_lines(*why, options, has_room) : std::nullopt;
    if (!lines) is_all_known = false;
    if (!lines || lines->empty()) continue;
    blocked.push_back(wanted.back());
    blockers.push_back(lines->front());
    further_blockers.insert(further_blockers.end(), lines->begin() + 1, lines->end());
  }
  if (blocked.empty()) {
    return fmt::format("not acquired: {}{}", fmt::join(wanted, ", "),
                       is_all_known ? ": nothing is in the way any more" : "");
  }
  // List each lock's first blocker before all further ones, which may be cut off below.
  blockers.insert(blockers.end(), further_blockers.begin(), further_blockers.end());
  if (blockers.size() > kMaxNamedBlockers) {
    blockers.resize(kMaxNamedBlockers);
    blockers.emplace_back("more, which `lockctl why` lists");
  }
  return fmt::format("not acquired: {}: {}", fmt::join(blocked, ", "),
                     fmt::join(blockers, "; and "));
}

}  // namespace holdfast::cli

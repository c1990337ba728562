#include "bindings/cpp/src/engine/log_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <system_error>
#include <thread>
#include <utility>

namespace holdfast::client {

namespace {

// Records come in bursts, so an idle thread waits this long before it exits.
constexpr std::chrono::seconds kLogThreadLinger{1};

std::string notice_of_dropped(size_t count) {
  return fmt::format("dropped {} log records, because they came faster than they were handled",
                     count);
}

}  // namespace

void LogQueue::push(LogLevel level, std::string text) {
  const std::lock_guard lock(mutex_);
  if (is_closed_) return;
  if (queue_.size() >= (level == LogLevel::debug ? kMaxEntriesForDebug : kMaxEntries)) {
    ++queue_.back().dropped_after;
    queue_.back().dropped_level = std::max(queue_.back().dropped_level, level);
  } else {
    queue_.push_back({{level, std::move(text), std::chrono::system_clock::now()}});
  }
  has_thread_ ? changed_.notify_all() : start_thread();
}

void LogQueue::flush(Clock::time_point until) {
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, until,
                      [this] { return !has_thread_ || (queue_.empty() && !is_delivering_); });
}

void LogQueue::close() {
  const std::lock_guard lock(mutex_);
  is_closed_ = true;
  queue_.clear();
  changed_.notify_all();
}

// The thread inherits the signal mask of the engine's thread, which blocks every signal. So a
// write to a closed pipe fails instead of killing the process.
void LogQueue::start_thread() {
  try {
    std::thread([self = shared_from_this()] { self->deliver_until_idle(); }).detach();
    has_thread_ = true;
  } catch (const std::system_error&) {
    has_thread_ = false;  // the thread limit was reached; the next record retries
  }
}

void LogQueue::deliver_until_idle() {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait_for(lock, kLogThreadLinger, [this] { return !queue_.empty() || is_closed_; });
    if (queue_.empty()) break;
    const Queued next = std::move(queue_.front());
    queue_.pop_front();
    if (next.dropped_after > 0) {
      queue_.push_front(
          {{next.dropped_level, notice_of_dropped(next.dropped_after), next.entry.at}});
    }
    is_delivering_ = true;
    lock.unlock();
    deliver(next.entry);
    lock.lock();
    is_delivering_ = false;
    changed_.notify_all();
  }
  has_thread_ = false;
}

void LogQueue::deliver(const Entry& entry) const {
  try {
    handler_(entry);
  } catch (const std::exception&) {
    return;  // a failing logger must not terminate a process that holds locks
  }
}

}  // namespace holdfast::client

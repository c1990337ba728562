// LogQueue: passes log records to a handler without ever making their writer wait.
//
// The handler may block, on a full pipe for example, so it runs on a thread of its own. That thread
// exists only while there are records. When the queue is full, records are dropped and counted.
#pragma once

#include <holdfast/holdfast.h>

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>

namespace holdfast::client {

// Create it with std::make_shared: its thread holds a reference, and may outlive the other owners.
class LogQueue : public std::enable_shared_from_this<LogQueue> {
 public:
  using Clock = std::chrono::steady_clock;
  struct Entry {
    LogLevel level = LogLevel::debug;
    std::string text;
    std::chrono::system_clock::time_point at;
  };
  using Handler = std::function<void(const Entry&)>;

  static constexpr size_t kMaxEntries = 1000;
  // Debug records get only half of the queue, so that a burst of retries can't crowd out a warning.
  static constexpr size_t kMaxEntriesForDebug = kMaxEntries / 2;

  explicit LogQueue(Handler handler) : handler_(std::move(handler)) {}

  void push(LogLevel level, std::string text);
  // Waits until the handler has returned for every record, but not past `until`.
  void flush(Clock::time_point until);
  // Discards what is queued, and all later records. It doesn't wait for a running handler.
  void close();

 private:
  struct Queued {
    Entry entry;
    size_t dropped_after = 0;                  // how many records were dropped right after this one
    LogLevel dropped_level = LogLevel::debug;  // the highest level among the dropped records
  };

  void start_thread();  // the caller must hold mutex_
  void deliver_until_idle();
  void deliver(const Entry& entry) const;

  const Handler handler_;
  std::mutex mutex_;  // never held while the handler runs
  std::condition_variable changed_;
  std::deque<Queued> queue_;
  bool has_thread_ = false;
  bool is_delivering_ = false;
  bool is_closed_ = false;
};

}  // namespace holdfast::client

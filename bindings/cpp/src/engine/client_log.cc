#include "bindings/cpp/src/engine/client_log.h"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <utility>

#include "bindings/cpp/src/process/fork.h"
#include "bindings/cpp/src/process/standard_error.h"

namespace holdfast::client {

namespace {

// The longest that a blocked destination may delay each of Cell::close() and exit().
constexpr std::chrono::milliseconds kLogFlushWait{250};

// Escapes the text, so that a lock name or node's error can't forge a line or control a terminal.
std::string escaped(std::string_view text) {
  const std::string quoted = fmt::format("{:?}", text);
  return quoted.substr(1, quoted.size() - 2);
}

std::string_view level_name(LogLevel level) {
  if (level == LogLevel::debug) return "debug";
  return level == LogLevel::info ? "info" : "warning";
}

// Avoids gmtime_r(), which takes a lock that a concurrent fork() could copy while it is held.
std::string utc_text(std::chrono::system_clock::time_point at) {
  const auto day = std::chrono::floor<std::chrono::days>(at);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss time(std::chrono::floor<std::chrono::milliseconds>(at - day));
  return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z", static_cast<int>(date.year()),
                     static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                     time.hours().count(), time.minutes().count(), time.seconds().count(),
                     time.subseconds().count());
}

void write_entry_to_stderr(const LogQueue::Entry& entry) {
  write_to_stderr(
      fmt::format("{} holdfast {}: {}\n", utc_text(entry.at), level_name(entry.level), entry.text));
}

// All cells share this queue. A forked child starts with an empty one.
LogQueue& stderr_queue() {
  static PerProcess<std::shared_ptr<LogQueue>> queue;
  return *queue.get([] { return std::make_shared<LogQueue>(write_entry_to_stderr); });
}

}  // namespace

void ClientLog::set_callback(LogLevel level, Callback callback) {
  std::shared_ptr<LogQueue> queue;  // a callback's destructor must run after the mutex is released
  if (callback) {
    queue = std::make_shared<LogQueue>(
        [callback = std::move(callback)](const auto& entry) { callback(entry.level, entry.text); });
  }
  const std::lock_guard lock(mutex_);
  if (is_closed_) return;
  callback_level_ = level;
  callback_queue_.swap(queue);
  has_callback_ = callback_queue_ != nullptr;
  if (queue != nullptr) queue->close();
}

void ClientLog::write(LogLevel level, std::string_view text) {
  if (stderr_level_ && level >= *stderr_level_) stderr_queue().push(level, escaped(text));
  const std::lock_guard lock(mutex_);
  if (callback_queue_ != nullptr && level >= callback_level_) {
    callback_queue_->push(level, escaped(text));
  }
}

void ClientLog::close() {
  std::shared_ptr<LogQueue> queue;
  {
    const std::lock_guard lock(mutex_);
    is_closed_ = true;
    queue.swap(callback_queue_);
  }
  const auto until = LogQueue::Clock::now() + kLogFlushWait;
  if (stderr_level_) stderr_queue().flush(until);
  if (queue == nullptr) return;
  queue->flush(until);
  queue->close();
}

void flush_stderr_log() {
  stderr_queue().flush(LogQueue::Clock::now() + kLogFlushWait);
}

}  // namespace holdfast::client

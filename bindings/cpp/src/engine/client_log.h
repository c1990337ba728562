// ClientLog: the destinations of one cell's log records: stderr, and the program's callback.
//
// Each destination has its own LogQueue, so neither can hold up the other, or the engine.
#pragma once

#include <holdfast/holdfast.h>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>

#include "bindings/cpp/src/engine/log_queue.h"

namespace holdfast::client {

class ClientLog {
 public:
  using Callback = std::function<void(LogLevel, std::string_view)>;

  // The lowest level that goes to stderr. nullopt: nothing does.
  explicit ClientLog(std::optional<LogLevel> stderr_level) : stderr_level_(stderr_level) {}

  // Callable from any thread. Replaces the previous callback; an empty callback removes it.
  void set_callback(LogLevel level, Callback callback);

  // -- on the engine's thread ---------------------------------------------------------------------
  bool has_destination() const { return stderr_level_.has_value() || has_callback_; }
  void write(LogLevel level, std::string_view text);
  // Waits briefly for the queued records to be delivered. No callback starts after that.
  void close();

 private:
  const std::optional<LogLevel> stderr_level_;
  std::atomic<bool> has_callback_ = false;  // every event reads it, without the mutex
  std::mutex mutex_;
  // Guarded by mutex_.
  LogLevel callback_level_ = LogLevel::warning;
  std::shared_ptr<LogQueue> callback_queue_;  // null: there is no callback
  bool is_closed_ = false;
};

// Waits briefly for the queued records of all cells to reach stderr. Called during exit().
void flush_stderr_log();

}  // namespace holdfast::client

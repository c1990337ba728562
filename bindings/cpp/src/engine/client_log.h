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

  // On any thread. It replaces the earlier callback; an empty one only removes that.
  void set_callback(LogLevel level, Callback callback);

  // -- on the engine's thread ---------------------------------------------------------------------
  bool has_destination() const { return stderr_level_.has_value() || has_callback_; }
  void write(LogLevel level, std::string_view text);
  // Gives the destinations a moment for the remaining records. No callback begins after that.
  void close();

 private:
  const std::optional<LogLevel> stderr_level_;
  std::atomic<bool> has_callback_ = false;  // every event reads it, without the mutex
  std::mutex mutex_;
  // Under the mutex.
  LogLevel callback_level_ = LogLevel::warning;
  std::shared_ptr<LogQueue> callback_queue_;  // null: there is no callback
  bool is_closed_ = false;
};

// For exit(): gives stderr a moment for the remaining records of all cells.
void flush_stderr_log();

}  // namespace holdfast::client

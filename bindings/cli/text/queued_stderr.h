// Keeps a slow reader of stderr from blocking a thread that must keep a lock alive.
//
// A pager showing its first page, or a terminal after Ctrl-S, stops reading. O_NONBLOCK can't be
// used, because the command shares that flag. So a separate thread writes the lines from a queue.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <string>
#include <thread>

namespace holdfast::cli {

// While an instance exists, write() never blocks. Construct it before the threads that write.
class QueuedStderr {
 public:
  QueuedStderr();
  // Writes the remaining lines. This may block, so release the Holdfast lock first.
  ~QueuedStderr();
  QueuedStderr(const QueuedStderr&) = delete;
  QueuedStderr& operator=(const QueuedStderr&) = delete;

  static void write(std::string line);
  // Returns false if lines are still queued after `patience`.
  bool flush_within(std::chrono::nanoseconds patience);

 private:
  static constexpr size_t kMaxLines = 1000;  // beyond that, the oldest line is dropped

  void push(std::string line);
  void write_until_closed();

  static inline QueuedStderr* current_ = nullptr;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::string> lines_;
  bool is_writing_ = false;
  bool is_closed_ = false;
  std::thread writer_;  // started by the first line, because most runs print nothing
};

}  // namespace holdfast::cli

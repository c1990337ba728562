// Keeps a reader of stderr from blocking a thread that has a lock to keep.
//
// A pager that shows its first page, or a terminal after Ctrl-S, takes no more bytes. O_NONBLOCK is
// no way out: the command shares that flag. So a thread writes, and the lines wait for it.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <mutex>
#include <string>
#include <thread>

namespace holdfast::cli {

// While one exists, write() never blocks. Make it before the threads that write.
class QueuedStderr {
 public:
  QueuedStderr();
  // Writes the remaining lines, and may block. So release the lock first.
  ~QueuedStderr();
  QueuedStderr(const QueuedStderr&) = delete;
  QueuedStderr& operator=(const QueuedStderr&) = delete;

  static void write(std::string line);
  // False: lines are still waiting.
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
  std::thread writer_;  // from the first line on: most runs print nothing
};

}  // namespace holdfast::cli

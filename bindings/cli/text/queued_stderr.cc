#include "bindings/cli/text/queued_stderr.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <string_view>
#include <system_error>
#include <utility>

#include "bindings/cpp/src/process/standard_error.h"

namespace holdfast::cli {
namespace {

constexpr std::chrono::milliseconds kStuckAfter{100};

// Enlarges the stderr pipe so that the remaining lines fit. Otherwise lockctl would deadlock with a
// caller that reads the pipe only after lockctl has exited. Each blocked writer needs a free page,
// and the client library's log thread may be a second such writer.
void widen_stderr_pipe() {
  constexpr int kLeastPipeBytes = 64 * 1024;
  const int size = fcntl(STDERR_FILENO, F_GETPIPE_SZ);
  // The kernel rounds up to a power of two.
  if (size > 0) fcntl(STDERR_FILENO, F_SETPIPE_SZ, std::max(size + 1, kLeastPipeBytes));
}

}  // namespace

QueuedStderr::QueuedStderr() {
  current_ = this;
}

QueuedStderr::~QueuedStderr() {
  current_ = nullptr;
  if (!flush_within(kStuckAfter)) widen_stderr_pipe();
  {
    const std::scoped_lock guard(mutex_);
    is_closed_ = true;
  }
  changed_.notify_all();
  writer_.joinable() ? writer_.join() : write_until_closed();
}

void QueuedStderr::write(std::string line) {
  current_ != nullptr ? current_->push(std::move(line)) : client::write_to_stderr(line);
}

bool QueuedStderr::flush_within(std::chrono::nanoseconds patience) {
  std::unique_lock guard(mutex_);
  return changed_.wait_for(guard, patience, [this] { return lines_.empty() && !is_writing_; });
}

void QueuedStderr::push(std::string line) {
  const std::scoped_lock guard(mutex_);
  if (lines_.size() == kMaxLines) lines_.pop_front();
  lines_.push_back(std::move(line));
  changed_.notify_all();
  if (writer_.joinable()) return;
  // The thread inherits this signal mask, so it can't receive signals meant for the main thread.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  try {
    writer_ = std::thread([this] { write_until_closed(); });
  } catch (const std::system_error&) {
    // The process limit is reached. The next line retries, or the destructor writes the lines.
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

void QueuedStderr::write_until_closed() {
  std::unique_lock guard(mutex_);
  for (;;) {
    changed_.wait(guard, [this] { return !lines_.empty() || is_closed_; });
    if (lines_.empty()) return;
    const std::string line = std::move(lines_.front());
    lines_.pop_front();
    is_writing_ = true;
    guard.unlock();
    client::write_to_stderr(line);
    guard.lock();
    is_writing_ = false;
    changed_.notify_all();
  }
}

}  // namespace holdfast::cli

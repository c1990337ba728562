#include "daemon/system/log_writer.h"

#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace holdfast::daemon {
namespace {

constexpr auto kLastLinesWithin = std::chrono::milliseconds(500);
constexpr auto kFileLineWithin = std::chrono::milliseconds(20);

void write_to_stderr(std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = write(STDERR_FILENO, text.data(), text.size());
    if (written > 0) {
      text.remove_prefix(static_cast<size_t>(written));
    } else if (errno == EAGAIN) {
      pollfd writable{STDERR_FILENO, POLLOUT, 0};
      poll(&writable, 1, -1);
    } else if (errno != EINTR) {
      return;  // the reader is gone, or the write failed
    }
  }
}

struct LogWriter {
  LogWriter() {
    struct stat target {};
    is_file = fstat(STDERR_FILENO, &target) == 0 && S_ISREG(target.st_mode);
    try {
      std::thread([this] { serve(); }).detach();
      has_thread = true;
    } catch (const std::system_error&) {  // the daemon will soon report that it can't start threads
    }
  }

  [[noreturn]] void serve() {
    std::unique_lock lock(mutex);
    for (;;) {
      changed.wait(lock, [this] { return !lines.empty(); });
      const std::string line = std::move(lines.front());
      lines.pop_front();
      lock.unlock();
      write_to_stderr(line);
      lock.lock();
      unwritten_bytes -= line.size();
      changed.notify_all();
    }
  }

  bool is_file = false;
  bool has_thread = false;
  std::mutex mutex;
  std::condition_variable changed;
  std::deque<std::string> lines;
  size_t unwritten_bytes = 0;
  uint64_t dropped = 0, untold = 0;
};

// The writer is never destroyed, because its thread may be blocked in a write at exit.
LogWriter& log_writer() {
  static auto* const writer = new LogWriter;
  return *writer;
}

}  // namespace

void write_log_line(std::string_view line) {
  LogWriter& writer = log_writer();
  if (!writer.has_thread) return write_to_stderr(line);
  std::unique_lock lock(writer.mutex);
  if (writer.unwritten_bytes >= kMaxUnwrittenBytes) {
    ++writer.dropped;
    ++writer.untold;
    return;
  }
  writer.unwritten_bytes += writer.lines.emplace_back(line).size();
  writer.changed.notify_all();
  // If stderr is a file, wait briefly for the write, so that a crash can't lose the line. Don't
  // wait if earlier lines are still unwritten: a slow disk must not delay renewals (G11).
  if (!writer.is_file || writer.unwritten_bytes > line.size()) return;
  writer.changed.wait_for(lock, kFileLineWithin, [&] { return writer.unwritten_bytes == 0; });
}

uint64_t dropped_log_lines() {
  const std::lock_guard lock(log_writer().mutex);
  return log_writer().dropped;
}

uint64_t take_untold_drops() {
  LogWriter& writer = log_writer();
  const std::lock_guard lock(writer.mutex);
  return writer.unwritten_bytes < kMaxUnwrittenBytes / 2 ? std::exchange(writer.untold, 0) : 0;
}

void finish_log() {
  LogWriter& writer = log_writer();
  std::unique_lock lock(writer.mutex);
  writer.changed.wait_for(lock, kLastLinesWithin, [&] { return writer.unwritten_bytes == 0; });
}

}  // namespace holdfast::daemon

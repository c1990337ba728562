// LogRecords: hands the library's log records to the Python thread that gives them to `logging`.
//
// It drops nothing itself. When it is full it blocks the library's log thread, and the library then
// drops and counts further records. The cell's own thread is never blocked.
#pragma once

#include <holdfast/holdfast.h>

#include <condition_variable>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "bindings/python/src/pending.h"

namespace holdfast::python {

struct LogRecord {
  LogLevel level = LogLevel::debug;
  std::string text;
};

// Returns the tuple (level, text), with the level numbered as in `logging`.
pybind11::object to_python(const LogRecord& record);

class LogRecords : public ProcessBound {
 public:
  void add(LogLevel level, std::string_view text);  // on the library's log thread

  // Resolves to True once there is a record, or to False once closed and empty. One reader only.
  PendingPtr ready();
  std::vector<LogRecord> take();  // all records so far
  void close();                   // later records are ignored
  // Done when the reader has handled its last record.
  PendingPtr drained() const { return drained_; }

 private:
  static constexpr size_t kMaxRecords = 500;

  void serve_reader();  // the caller must hold mutex_

  const PendingPtr drained_ = new_pending();
  std::mutex mutex_;
  std::condition_variable has_room_;
  std::vector<LogRecord> records_;
  bool closed_ = false;
  PendingPtr reader_;
};

void define_log(pybind11::module_& module);

}  // namespace holdfast::python

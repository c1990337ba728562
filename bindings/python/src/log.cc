#include "bindings/python/src/log.h"

#include "bindings/python/src/methods.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

// Subscribes to all levels and lets Python filter, because a logger's level can change at any time.
void subscribe_to_log(const std::shared_ptr<LogRecords>& records, Cell& cell) {
  cell.on_log(LogLevel::debug,
              [records](LogLevel level, std::string_view text) { records->add(level, text); });
}

}  // namespace

py::object to_python(const LogRecord& record) {
  constexpr int kDebug = 10;
  constexpr int kInfo = 20;
  constexpr int kWarning = 30;
  const int above_debug = record.level == LogLevel::info ? kInfo : kWarning;
  return py::make_tuple(record.level == LogLevel::debug ? kDebug : above_debug, record.text);
}

void LogRecords::add(LogLevel level, std::string_view text) {
  std::unique_lock lock(mutex_);
  has_room_.wait(lock, [this] { return closed_ || records_.size() < kMaxRecords; });
  if (closed_) return;
  records_.push_back({level, std::string(text)});
  serve_reader();
}

PendingPtr LogRecords::ready() {
  check_process();
  auto pending = new_pending();
  const std::lock_guard lock(mutex_);
  reader_ = pending;
  serve_reader();
  return pending;
}

std::vector<LogRecord> LogRecords::take() {
  check_process();
  const std::lock_guard lock(mutex_);
  has_room_.notify_all();
  return std::exchange(records_, {});
}

void LogRecords::close() {
  check_process();
  const std::lock_guard lock(mutex_);
  closed_ = true;
  has_room_.notify_all();
  serve_reader();
}

// The reader calls ready() only after handling its last batch, so False means that all are handled.
void LogRecords::serve_reader() {
  if (reader_ == nullptr || (records_.empty() && !closed_)) return;
  std::exchange(reader_, nullptr)->finish(result_of(!records_.empty()));
  if (records_.empty()) drained_->finish({});
}

void define_log(py::module_& module) {
  const Methods methods{
      {"subscribe", entry<subscribe_to_log>},
      {"ready", entry<&LogRecords::ready>},
      {"take", entry<&LogRecords::take>},
      {"close", entry<&LogRecords::close>},
  };
  add_class<LogRecords>(module, "LogRecords", methods, {{"drained", entry<&LogRecords::drained>}});
  add_functions(module, {{"new_log_records", entry<&make_bound<LogRecords>>}});
}

}  // namespace holdfast::python

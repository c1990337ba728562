#include "bindings/python/src/pending.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include "bindings/python/src/methods.h"

namespace py = pybind11;

namespace holdfast::python {

Bell::Bell() : fd_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
  if (fd_ < 0) {
    throw Error(Code::resource_exhausted, "this process may open no more files (ulimit -n)");
  }
}

Bell::~Bell() {
  close(fd_);
}

void Bell::ring(uint64_t key) {
  {
    const std::lock_guard lock(mutex_);
    keys_.push_back(key);
    if (keys_.size() > 1) return;
  }
  eventfd_write(fd_, 1);  // outside the mutex, or the loop would wake only to block on it
}

std::vector<uint64_t> Bell::take() {
  if (is_foreign()) return {};  // reading the descriptor would consume the parent's wakeup
  const std::lock_guard lock(mutex_);
  eventfd_t count = 0;
  eventfd_read(fd_, &count);
  return std::exchange(keys_, {});
}

void Pending::finish(ResultPtr result, const Error* error) {
  Bells bells;
  {
    const std::lock_guard lock(mutex_);
    if (!is_dropped_) result_.swap(result);
    if (error != nullptr) error_ = *error;
    is_done_ = true;
    bells.swap(bells_);
  }
  for (const auto& [key, bell] : bells) bell->ring(key);
  signal_.post();
}

bool Pending::done() const {
  check_process();
  return is_done_;
}

void Pending::wait(std::optional<nanoseconds> timeout) {
  if (!done() && signal_.wait(timeout)) signal_.post();  // for the next thread that waits
}

py::object Pending::result() {
  check_process();
  ResultPtr result;
  {
    const std::lock_guard lock(mutex_);
    if (error_) throw Error(*error_);
    result = result_;
  }
  return result != nullptr ? result->for_python() : py::none();
}

void Pending::drop() {
  if (is_foreign()) return;
  ResultPtr result;  // freed after unlocking, since that may wait for the cell's thread
  const std::lock_guard lock(mutex_);
  is_dropped_ = true;
  result.swap(result_);
}

void Pending::ring(const std::shared_ptr<Bell>& bell, uint64_t key) {
  check_process();
  const std::lock_guard lock(mutex_);
  if (is_done_) return bell->ring(key);
  bells_[key] = bell;
}

void Pending::forget(uint64_t key) {
  if (is_foreign()) return;
  const std::lock_guard lock(mutex_);
  bells_.erase(key);
}

PendingPtr new_pending() {
  return make_bound<Pending>();
}

void define_pending(py::module_& module) {
  add_class<Bell>(module, "Bell", {{"take", entry<&Bell::take>}}, {{"fd", entry<&Bell::fd>}});
  const Methods methods{
      {"wait", entry<&Pending::wait>},     {"result", entry<&Pending::result>},
      {"drop", entry<&Pending::drop>},     {"ring", entry<&Pending::ring>},
      {"forget", entry<&Pending::forget>},
  };
  add_class<Pending>(module, "Pending", methods, {{"done", entry<&Pending::done>}});
  add_functions(module,
                {{"new_bell", entry<&make_bound<Bell>>}, {"new_pending", entry<new_pending>}});
}

}  // namespace holdfast::python

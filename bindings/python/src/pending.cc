#include "bindings/python/src/pending.h"

#include <pybind11/stl.h>
#include <sys/eventfd.h>
#include <unistd.h>

namespace py = pybind11;
using namespace pybind11::literals;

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
  const std::lock_guard lock(mutex_);
  if (keys_.empty()) eventfd_write(fd_, 1);
  keys_.push_back(key);
}

std::vector<uint64_t> Bell::take() {
  if (is_foreign()) return {};  // to read the descriptor would take the parent's signal
  const std::lock_guard lock(mutex_);
  eventfd_t count = 0;
  eventfd_read(fd_, &count);
  return std::exchange(keys_, {});
}

void Pending::finish(Make make, const Error* error) {
  {
    const std::lock_guard lock(mutex_);
    if (make && !is_dropped_) make_ = std::make_shared<const Make>(std::move(make));
    if (error != nullptr) error_ = *error;
    is_done_ = true;
    for (const auto& [key, bell] : bells_) bell->ring(key);
    bells_.clear();
  }
  signal_.post();
}

bool Pending::done() const {
  check_process();
  return is_done_;
}

void Pending::wait(std::optional<int64_t> timeout_ns) {
  std::optional<nanoseconds> timeout;
  if (timeout_ns) timeout.emplace(*timeout_ns);
  if (!done() && signal_.wait(timeout)) signal_.post();  // for the next thread that waits
}

py::object Pending::result() {
  check_process();
  std::shared_ptr<const Make> make;
  {
    const std::lock_guard lock(mutex_);
    if (error_) throw Error(*error_);
    make = make_;
  }
  return make != nullptr ? (*make)() : py::none();
}

void Pending::drop() {
  if (is_foreign()) return;
  std::shared_ptr<const Make> make;  // freed after the mutex: that may wait for the cell's thread
  const std::lock_guard lock(mutex_);
  is_dropped_ = true;
  make.swap(make_);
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

Finished finishing(PendingPtr pending) {
  return [pending = std::move(pending)](const Error* error) { pending->finish({}, error); };
}

void define_pending(py::module_& module) {
  py::class_<Bell, std::shared_ptr<Bell>>(module, "Bell")
      .def(py::init([] { return make_bound<Bell>(); }))
      .def_property_readonly("fd", &Bell::fd)
      .def("take", &Bell::take);
  py::class_<Pending, PendingPtr>(module, "Pending")
      .def(py::init([] { return make_bound<Pending>(); }))
      .def_property_readonly("done", &Pending::done)
      .def("wait", &Pending::wait, "timeout_ns"_a)
      .def("result", &Pending::result)
      .def("drop", &Pending::drop)
      .def("ring", &Pending::ring, "bell"_a, "key"_a)
      .def("forget", &Pending::forget, "key"_a);
}

}  // namespace holdfast::python

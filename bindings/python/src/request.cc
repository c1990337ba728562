#include "bindings/python/src/request.h"

#include <pybind11/stl.h>

#include <atomic>

namespace py = pybind11;

namespace holdfast::python {

void Request::give_grants(std::vector<Grant> grants, const Error* error) {
  for (Grant& grant : grants) grants_.push_back(std::make_shared<Grant>(std::move(grant)));
  give([all = grants_] { return py::cast(all); }, error);
}

void Request::give_conversion(bool is_made, const Error* error) {
  give([is_made] { return py::bool_(is_made); }, error);
}

void Request::give(Pending::Make make, const Error* error) {
  answer->finish(std::move(make), error);
  {
    const std::lock_guard lock(mutex_);
    is_answered_ = true;
    if (!is_abandoned_) return;
  }
  give_back();
}

void Request::cancel() {
  if (wait_ && !is_foreign()) wait_->cancel();
}

void Request::abandon() {
  if (is_foreign()) return;
  bool is_under_way = false;
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_abandoned_, true)) return;
    is_under_way = wait_ && !is_answered_;
  }
  if (is_under_way) return cancel();
  give_back();
}

void Request::give_back() {
  if (grants_.empty()) return settled->finish({});
  auto left = std::make_shared<std::atomic<size_t>>(grants_.size());
  for (const auto& grant : grants_) {
    grant->release_async([left, end = settled](const Error*) {
      if (--*left == 0) end->finish({});
    });
  }
}

void define_request(py::module_& module) {
  py::class_<Request, RequestPtr>(module, "Request")
      .def(py::init([] { return make_bound<Request>(); }))
      .def_readonly("answer", &Request::answer)
      .def_readonly("settled", &Request::settled)
      .def("cancel", &Request::cancel)
      .def("abandon", &Request::abandon);
}

}  // namespace holdfast::python

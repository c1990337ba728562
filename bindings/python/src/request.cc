#include "bindings/python/src/request.h"

#include <atomic>

#include "bindings/python/src/methods.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

const PendingPtr& answer_of(Request& request) {
  return request.answer;
}

const PendingPtr& settled_of(Request& request) {
  return request.settled;
}

}  // namespace

void Request::give_grants(std::vector<Grant> grants, const Error* error) {
  for (Grant& grant : grants) grants_.push_back(std::make_shared<Grant>(std::move(grant)));
  give(result_of(grants_), error);
}

void Request::give_conversion(bool is_made, const Error* error) {
  give(result_of(is_made), error);
}

void Request::give(ResultPtr result, const Error* error) {
  answer->finish(std::move(result), error);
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
  add_class<Request>(module, "Request",
                     {{"cancel", entry<&Request::cancel>}, {"abandon", entry<&Request::abandon>}},
                     {{"answer", entry<answer_of>}, {"settled", entry<settled_of>}});
  add_functions(module, {{"new_request", entry<&make_bound<Request>>}});
}

}  // namespace holdfast::python

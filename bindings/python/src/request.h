// Request: one acquire or conversion, which its caller can take back at any moment.
//
// The package makes it before it begins the call. So an exception can't come between beginning the
// call and having the means to undo it.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "bindings/python/src/pending.h"

namespace holdfast::python {

class Request : public ProcessBound {
 public:
  // A list of grants, empty if the time ran out; of a conversion, whether it was made.
  const PendingPtr answer = new_pending();
  // Done when abandon() has left nothing at the cell.
  const PendingPtr settled = new_pending();

  // From any thread, one of them once.
  void give_grants(std::vector<Grant> grants, const Error* error);
  void give_conversion(bool is_made, const Error* error);

  // With the GIL held.
  void on_begun(PendingAcquire wait) { wait_ = std::move(wait); }
  void cancel();
  // Cancels the wait, and releases the grants that have come or still come. Twice is fine.
  void abandon();

 private:
  void give(ResultPtr result, const Error* error);
  void give_back();

  std::optional<PendingAcquire> wait_;
  std::vector<std::shared_ptr<Grant>> grants_;  // set before is_answered_
  std::mutex mutex_;
  // Under the mutex. The side that sets the second of them gives the grants back.
  bool is_answered_ = false;
  bool is_abandoned_ = false;
};

using RequestPtr = std::shared_ptr<Request>;

void define_request(pybind11::module_& module);

}  // namespace holdfast::python

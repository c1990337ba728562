// Request: one acquire or conversion, which its caller can undo at any moment.
//
// The Python package creates it before starting the call. So there is no moment at which an
// exception could leave a started call with no way to undo it.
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
  // For an acquire, the list of grants, which is empty on timeout. For a conversion, its success.
  const PendingPtr answer = new_pending();
  // Done once abandon() has removed the wait and released any grants.
  const PendingPtr settled = new_pending();

  // Call one of these exactly once, from any thread.
  void give_grants(std::vector<Grant> grants, const Error* error);
  void give_conversion(bool is_made, const Error* error);

  // These require the GIL.
  void on_begun(PendingAcquire wait) { wait_ = std::move(wait); }
  void cancel();
  // Cancels the wait, and releases any grants, including those that arrive later. Idempotent.
  void abandon();

 private:
  void give(ResultPtr result, const Error* error);
  void give_back();

  std::optional<PendingAcquire> wait_;
  std::vector<std::shared_ptr<Grant>> grants_;  // set before is_answered_
  std::mutex mutex_;
  // Guarded by mutex_. Whichever thread sets the second of these flags releases the grants.
  bool is_answered_ = false;
  bool is_abandoned_ = false;
};

using RequestPtr = std::shared_ptr<Request>;

void define_request(pybind11::module_& module);

}  // namespace holdfast::python

#include "bindings/python/src/errors.h"

#include "bindings/python/src/values.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

constexpr const char* kFailureName = "holdfast._holdfast.Failure";

// With pybind11 3, each interpreter defines its own class, and stores it in interpreter_state().
// With pybind11 2, later interpreters get a copy of the module, and share this class.
PyObject* failure_class = nullptr;

py::handle interpreter_state() {
  return PyInterpreterState_GetDict(PyInterpreterState_Get());
}

// The class in holdfast._runtime.errors. A code that has none of its own is an Error with that
// code.
const char* class_of(Code code) {
  switch (code) {
    case Code::invalid_argument: return "InvalidArgument";
    case Code::lease_not_found: return "LeaseLost";
    case Code::lease_lost: return "LeaseLost";
    case Code::not_held: return "NotHeld";
    case Code::lock_lost: return "LockLost";
    case Code::already_held: return "AlreadyHeld";
    case Code::fenced: return "Fenced";
    case Code::timeout: return "Timeout";
    case Code::cancelled: return "Cancelled";
    case Code::deadlock: return "Deadlock";
    case Code::lock_delay: return "LockDelay";
    case Code::conflict: return "Conflict";
    case Code::compacted: return "Compacted";
    case Code::not_leader: return "Unavailable";
    case Code::unavailable: return "Unavailable";
    case Code::resource_exhausted: return "ResourceExhausted";
    case Code::permission_denied: return "PermissionDenied";
    case Code::unauthenticated: return "PermissionDenied";
    case Code::forked: return "Forked";
    case Code::would_block:
    case Code::unsupported:
    case Code::internal: break;
  }
  return "Error";
}

}  // namespace

py::tuple to_python(const Error& error) {
  return py::make_tuple(class_of(error.code()), std::string(code_name(error.code())),
                        std::string(error.what()), to_python(error.detail()));
}

void define_failure(py::module_& module) {
  failure_class = PyErr_NewException(kFailureName, PyExc_Exception, nullptr);
  module.attr("Failure") = py::handle(failure_class);
  interpreter_state()[kFailureName] = py::handle(failure_class);
}

void set_failure(const Error& error) {
  PyObject* own = PyDict_GetItemString(interpreter_state().ptr(), kFailureName);
  PyErr_SetObject(own != nullptr ? own : failure_class, to_python(error).ptr());
}

}  // namespace holdfast::python

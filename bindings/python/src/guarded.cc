// This is the only place where the extension runs Python code. It uses the plain C API and no
// object with a destructor, because that code may switch greenlets, which breaks pybind11, and the
// interpreter may terminate the thread inside it.
#include "bindings/python/src/guarded.h"

#include "bindings/python/src/methods.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

// Limits the retries of a cleanup that always fails, for example at the recursion limit.
constexpr int kCleanupAttempts = 100;

PyObject* take_exception() {
  PyObject* type = nullptr;
  PyObject* value = nullptr;
  PyObject* traceback = nullptr;
  PyErr_Fetch(&type, &value, &traceback);
  PyErr_NormalizeException(&type, &value, &traceback);
  if (traceback != nullptr) PyException_SetTraceback(value, traceback);
  Py_XDECREF(type);
  Py_XDECREF(traceback);
  return value;
}

// Runs the cleanup, retrying if it raises. Call it with a Python exception set. On return, the most
// recently raised exception is set.
void clean_up(PyObject* cleanup, PyObject* self, PyObject* note) {
  PyObject* raised = take_exception();
  for (int attempt = 0; attempt < kCleanupAttempts; ++attempt) {
    if (PyObject* result = PyObject_CallFunctionObjArgs(cleanup, self, note, nullptr)) {
      Py_DECREF(result);
      break;
    }
    PyObject* newer = take_exception();
    if (newer == raised) {
      Py_DECREF(raised);
    } else {
      PyException_SetContext(newer, raised);
    }
    raised = newer;
  }
  PyErr_Restore(PyObject_Type(raised), raised, PyException_GetTraceback(raised));
}

// `parts` is a tuple of the method and its cleanup.
PyObject* call_guarded(PyObject* parts, PyObject* args) {
  const Py_ssize_t count = PyTuple_GET_SIZE(args);
  if (count == 0) return PyErr_Format(PyExc_TypeError, "a method needs its object");
  PyObject* note = PyList_New(0);
  PyObject* all = note != nullptr ? PyTuple_New(count + 1) : nullptr;
  if (all == nullptr) {
    Py_XDECREF(note);
    return nullptr;
  }
  PyTuple_SET_ITEM(all, 1, note);
  for (Py_ssize_t i = 0; i < count; ++i) {
    PyTuple_SET_ITEM(all, i == 0 ? 0 : i + 1, Py_NewRef(PyTuple_GET_ITEM(args, i)));
  }
  PyObject* result = PyObject_CallObject(PyTuple_GET_ITEM(parts, 0), all);
  if (result == nullptr) clean_up(PyTuple_GET_ITEM(parts, 1), PyTuple_GET_ITEM(args, 0), note);
  Py_DECREF(all);
  return result;
}

py::object guarded(py::handle method, py::handle cleanup) {
  static PyMethodDef definition{"guarded", call_guarded, METH_VARARGS, nullptr};
  const auto function = py::reinterpret_steal<py::object>(
      PyCFunction_New(&definition, py::make_tuple(method, cleanup).ptr()));
  if (!function) throw py::error_already_set();
  return py::reinterpret_steal<py::object>(PyInstanceMethod_New(function.ptr()));
}

}  // namespace

void define_guarded(py::module_& module) {
  add_functions(module, {{"guarded", entry<guarded>}});
}

}  // namespace holdfast::python

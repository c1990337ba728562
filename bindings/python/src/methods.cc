#include "bindings/python/src/methods.h"

#include <algorithm>
#include <array>
#include <exception>
#include <new>

#include "bindings/python/src/errors.h"

namespace py = pybind11;

namespace holdfast::python {

namespace {

// The definition is never freed: Python keeps the pointer, and never unloads a module.
PyMethodDef* definition_of(const Method& method) {
  const auto function = reinterpret_cast<PyCFunction>(reinterpret_cast<void*>(method.entry));
  return new PyMethodDef{method.name, function, METH_FASTCALL, nullptr};
}

PyObject* get_property(PyObject* self, void* getter) {
  return reinterpret_cast<decltype(Method::entry)>(getter)(self, nullptr, 0);
}

void add_attribute(py::handle owner, const char* name, PyObject* made) {
  if (made == nullptr) throw py::error_already_set();
  py::setattr(owner, name, py::reinterpret_steal<py::object>(made));
}

PyTypeObject* as_type(py::handle type) {
  return reinterpret_cast<PyTypeObject*>(type.ptr());
}

}  // namespace

// No `catch (...)`, because the interpreter may terminate this thread by unwinding it (see wait.h).
PyObject* dispatch(py::object (*function)(PyObject* const*), size_t wanted, PyObject* self,
                   PyObject* const* args, Py_ssize_t count) {
  const size_t first = self != nullptr ? 1 : 0;
  if (first + count != wanted) {
    return PyErr_Format(PyExc_TypeError, "this takes %zu arguments, not %zd", wanted - first,
                        count);
  }
  std::array<PyObject*, kMaxArguments> all{self};
  std::copy_n(args, count, all.begin() + first);
  try {
    try {
      return function(all.data()).release().ptr();
    } catch (const Error& error) {
      set_failure(error);
    }
  } catch (py::error_already_set& raised) {
    raised.restore();
  } catch (const py::builtin_exception& error) {
    error.set_error();
  } catch (const std::bad_alloc&) {
    PyErr_NoMemory();
  } catch (const std::exception& error) {
    PyErr_SetString(PyExc_RuntimeError, error.what());
  }
  return nullptr;
}

void add_functions(py::handle module, Methods functions) {
  const py::object home = module.attr("__name__");
  for (const Method& function : functions) {
    add_attribute(module, function.name,
                  PyCFunction_NewEx(definition_of(function), nullptr, home.ptr()));
  }
}

void add_methods(py::handle type, Methods methods) {
  for (const Method& method : methods) {
    add_attribute(type, method.name, PyDescr_NewMethod(as_type(type), definition_of(method)));
  }
}

void add_properties(py::handle type, Methods getters) {
  for (const Method& getter : getters) {
    auto* definition = new PyGetSetDef{getter.name, get_property, nullptr, nullptr,
                                       reinterpret_cast<void*>(getter.entry)};
    add_attribute(type, getter.name, PyDescr_NewGetSet(as_type(type), definition));
  }
}

}  // namespace holdfast::python

// Exposes C++ functions to Python, with positional arguments only.
//
// This replaces pybind11's def(), whose keywords, overloads and docstrings the private module
// doesn't need. They slow down each call, and account for much of the module's compile time.
#pragma once

#include <pybind11/pybind11.h>

#include <cstddef>
#include <functional>
#include <initializer_list>
#include <memory>
#include <type_traits>
#include <utility>

#include "bindings/python/src/arguments.h"
#include "bindings/python/src/values.h"

namespace holdfast::python {

constexpr size_t kMaxArguments = 12;  // including `self`

// Converts one argument. A non-const reference must refer to an object of an extension class.
template <class Parameter>
decltype(auto) from_python(pybind11::handle source) {
  using Value = std::remove_cvref_t<Parameter>;
  if constexpr (std::is_same_v<Parameter, Value&>) {
    return source.cast<Value&>();
  } else {
    Value value{};
    read_argument(source, value);
    return value;
  }
}

template <class Positions, class... Parameter>
struct Signature;

template <size_t... kPosition, class... Parameter>
struct Signature<std::index_sequence<kPosition...>, Parameter...> {
  static constexpr size_t kCount = sizeof...(Parameter);
  static_assert(kCount <= kMaxArguments);

  template <auto kFunction>
  static pybind11::object call([[maybe_unused]] PyObject* const* args) {
    if constexpr (std::is_void_v<std::invoke_result_t<decltype(kFunction), Parameter...>>) {
      std::invoke(kFunction, from_python<Parameter>(args[kPosition])...);
      return pybind11::none();
    } else {
      return to_python(std::invoke(kFunction, from_python<Parameter>(args[kPosition])...));
    }
  }
};

template <class... Parameter>
using SignatureWith = Signature<std::index_sequence_for<Parameter...>, Parameter...>;
template <class Return, class... Parameter>
SignatureWith<Parameter...> signature_of(Return (*)(Parameter...));
template <class Return, class Class, class... Parameter>
SignatureWith<Class&, Parameter...> signature_of(Return (Class::*)(Parameter...));
template <class Return, class Class, class... Parameter>
SignatureWith<Class&, Parameter...> signature_of(Return (Class::*)(Parameter...) const);

// Calls `function` with `self`, unless that is null, and `args`. Translates C++ exceptions.
PyObject* dispatch(pybind11::object (*function)(PyObject* const*), size_t wanted, PyObject* self,
                   PyObject* const* args, Py_ssize_t count);

// The entry point through which Python calls a function or a member function.
template <auto kFunction>
PyObject* entry(PyObject* self, PyObject* const* args, Py_ssize_t count) {
  using Own = decltype(signature_of(kFunction));
  return dispatch(&Own::template call<kFunction>, Own::kCount, self, args, count);
}

struct Method {
  const char* name;
  PyObject* (*entry)(PyObject* self, PyObject* const* args, Py_ssize_t count);
};
using Methods = std::initializer_list<Method>;

void add_functions(pybind11::handle module, Methods functions);
void add_methods(pybind11::handle type, Methods methods);
void add_properties(pybind11::handle type, Methods getters);

// Adds a class that Python can't instantiate directly. The module's functions create its objects.
template <class T>
pybind11::object add_class(pybind11::handle module, const char* name, Methods methods,
                           Methods getters = {}) {
  pybind11::object type = pybind11::class_<T, std::shared_ptr<T>>(module, name);
  add_methods(type, methods);
  add_properties(type, getters);
  return type;
}

}  // namespace holdfast::python

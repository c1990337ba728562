// Converts Python objects to the arguments of the extension's functions. _holdfast.pyi describes
// the tuples, whose keywords the package has already validated. A wrong type raises TypeError.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <optional>
#include <utility>
#include <vector>

#include "bindings/python/src/text.h"

namespace holdfast::python {

[[noreturn]] void refuse_type(pybind11::handle source);

void read_argument(pybind11::handle source, Agent& agent);
void read_argument(pybind11::handle source, Compare& compare);
void read_argument(pybind11::handle source, LockWish& wish);
void read_argument(pybind11::handle source, Mode& mode);
void read_argument(pybind11::handle source, QuotaLimits& limits);
void read_argument(pybind11::handle source, TxnOp& operation);
void read_argument(pybind11::handle source, milliseconds& duration);
void read_argument(pybind11::handle source, nanoseconds& duration);

// Handles numbers, strings, and pointers to objects of the extension's classes.
template <class T>
void read_argument(pybind11::handle source, T& value) {
  pybind11::detail::make_caster<T> caster;
  if (!caster.load(source, true)) refuse_type(source);
  value = pybind11::detail::cast_op<T>(std::move(caster));
}

template <class T>
void read_argument(pybind11::handle source, std::optional<T>& value) {
  if (!source.is_none()) read_argument(source, value.emplace());
}

template <class T>
void read_argument(pybind11::handle source, std::vector<T>& values) {
  if (!PyList_Check(source.ptr()) && !PyTuple_Check(source.ptr())) refuse_type(source);
  for (const pybind11::handle each : source) read_argument(each, values.emplace_back());
}

}  // namespace holdfast::python

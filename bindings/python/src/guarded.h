// guarded(): try and except around a whole Python method, its first and last moment included.
//
// Python runs a signal's handler when a function begins, before the function's own `try`. So an
// __exit__ that is written in Python can't make sure that it releases a lock.
#pragma once

#include <pybind11/pybind11.h>

namespace holdfast::python {

void define_guarded(pybind11::module_& module);

}  // namespace holdfast::python

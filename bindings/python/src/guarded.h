// guarded(): wraps a Python method in a try/except that also covers its entry and its return.
//
// Python may run a signal handler on entry to a function, before the function's own `try`. So an
// __exit__ written in Python can't guarantee that it releases a lock.
#pragma once

#include <pybind11/pybind11.h>

namespace holdfast::python {

void define_guarded(pybind11::module_& module);

}  // namespace holdfast::python

// Errors of the library as the module's one exception, Failure, with all that is known in its args:
// holdfast._runtime.errors makes of it what users see.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

namespace holdfast::python {

// (class in holdfast._runtime.errors, code, message, [(name, value), ...])
pybind11::tuple to_python(const Error& error);

void define_failure(pybind11::module_& module);
// Sets a Failure as this thread's Python exception.
void set_failure(const Error& error);

}  // namespace holdfast::python

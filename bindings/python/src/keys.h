// Keys, transactions and drains, as methods of the extension's Cell.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

namespace holdfast::python {

void define_key_observer(pybind11::module_& module);
void define_keys(pybind11::handle cell);
void define_cleanup(pybind11::module_& module);

}  // namespace holdfast::python

// Names, reasons and other texts as Python gives them. pybind11 takes bytes for a std::string as
// well, and says of what it doesn't take how the extension module looks inside.
#pragma once

#include <holdfast/holdfast.h>
#include <pybind11/pybind11.h>

#include <string>

namespace holdfast::python {

class Text : public std::string {
 public:
  using std::string::string;
};

}  // namespace holdfast::python

template <>
struct pybind11::detail::type_caster<holdfast::python::Text> {
  PYBIND11_TYPE_CASTER(holdfast::python::Text, const_name("str"));

  bool load(handle source, bool) {
    if (!PyUnicode_Check(source.ptr())) {
      throw type_error(std::string("wrong argument type: the expected value is a str, not ") +
                       Py_TYPE(source.ptr())->tp_name);
    }
    Py_ssize_t size = 0;
    const char* bytes = PyUnicode_AsUTF8AndSize(source.ptr(), &size);
    if (bytes == nullptr) {
      PyErr_Clear();
      // As os.listdir() makes them of names that are no UTF-8.
      throw holdfast::Error(holdfast::Code::invalid_argument,
                            "a str argument contains surrogates, so it can't be encoded as UTF-8");
    }
    value.assign(bytes, static_cast<size_t>(size));
    return true;
  }
};

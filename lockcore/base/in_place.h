// Builds a value where it will live. To build it elsewhere, move it and destroy the rest takes some
// 300 instructions for a command.
#pragma once

#include <type_traits>

namespace holdfast::base {

// The argument of an emplacement: it calls the function when the value's place is known.
template <class Make>
struct ResultOf {
  Make& make;
  operator std::invoke_result_t<Make&>() const { return make(); }
};

template <class Container, class Make>
void append_result(Container& container, Make make) {
  container.emplace_back(ResultOf<Make>{make});
}

}  // namespace holdfast::base

// Constructs a function's result directly inside a container. For a command, this saves about 300
// instructions over constructing a temporary, moving it and destroying it.
#pragma once

#include <type_traits>

namespace holdfast::base {

// An argument for emplace() that calls `make` when it is converted, so the result isn't moved.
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

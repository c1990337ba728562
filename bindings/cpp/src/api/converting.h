// A callback for one type, made of a callback for another.
#pragma once

#include <holdfast/holdfast.h>

#include <optional>
#include <utility>

namespace holdfast::detail {

// A program may give an empty callback. Then nobody is told.
template <class Function>
Function or_ignore(Function callback) {
  return callback ? std::move(callback) : Function([](auto&&...) {});
}

// Calls `done` once: with what `convert` makes of a result, or with the Error that it throws.
template <class From, class To, class Convert>
Callback<From> converting(Callback<To> done, Convert convert) {
  return [done = or_ignore(std::move(done)), convert = std::move(convert)](std::optional<From> from,
                                                                           const Error* error) {
    if (error != nullptr) return done(std::nullopt, error);
    std::optional<To> to;
    try {
      to.emplace(convert(std::move(*from)));
    } catch (const Error& wrong) {
      return done(std::nullopt, &wrong);
    }
    done(std::move(to), nullptr);
  };
}

}  // namespace holdfast::detail

// A callback for one type, made of a callback for another.
#pragma once

#include <holdfast/holdfast.h>

#include <optional>
#include <utility>

namespace holdfast::detail {

// Calls `done` once: with what `convert` makes of a result, or with the Error that it throws.
template <class From, class To, class Convert>
Callback<From> converting(Callback<To> done, Convert convert) {
  return [done = std::move(done), convert = std::move(convert)](std::optional<From> from,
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

// Reads as calls of the core, and their outcomes as callers get them.
#pragma once

#include <utility>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast::detail {

// How long a poll for events waits at the cell when nothing happens.
constexpr uint32_t kPollMs = 30'000;
// The pause before an observer retries a failed read.
constexpr base::Duration kRereadPause = base::Duration::from_ms(100);

inline bool is_outage(Code code) {
  return code == Code::unavailable || code == Code::timeout;
}

inline auto reading(client::RepeatableRequest request) {
  return
      [request = std::move(request)](Core& core, Ref ref, base::Instant now, Effects& fx) mutable {
        core.read(ref, std::move(request), now, fx);
      };
}

// Waits for the answer; throws what is an error.
template <class T>
T read_now(CellState& cell, client::RepeatableRequest request) {
  return cell.wait_for<T>(reading(std::move(request)));
}

template <class T>
Engine::Done report_value(Callback<T> done) {
  return [done = or_ignore(std::move(done))](Outcome&& outcome) {
    if (auto* failure = std::get_if<Failure>(&outcome)) {
      Error error = to_error(*failure);
      return done(std::nullopt, &error);
    }
    done(std::get<T>(std::move(outcome)), nullptr);
  };
}

template <class From, class To, class Convert>
Engine::Done report_as(Callback<To> done, Convert convert) {
  return report_value(converting<From>(std::move(done), std::move(convert)));
}

}  // namespace holdfast::detail

// Commands as calls of the core: the one way from a function of Cell to the state machine.
#pragma once

#include <utility>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast::detail {

// For a command that belongs to no session, and whose answer is locks::Done.
inline void send_command(CellState& cell, locks::Body body, Finished done) {
  cell.start(
      [body = std::move(body)](Core& core, Ref ref, base::Instant now, Effects& fx) mutable {
        core.command(ref, std::move(body), now, fx);
      },
      report(std::move(done)));
}

// For a command that ends something. If there was nothing to end, that is an answer, not an error.
inline Finished was_there(Callback<bool> done) {
  return [done = or_ignore(std::move(done))](const Error* error) {
    if (error == nullptr) return done(true, nullptr);
    if (error->code() == Code::not_held) return done(false, nullptr);
    done(std::nullopt, error);
  };
}

}  // namespace holdfast::detail

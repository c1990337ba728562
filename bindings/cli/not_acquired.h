// Why a lock was not acquired, in one line and in the words of `lockctl why`.
#pragma once

#include <chrono>
#include <string>

#include "bindings/cli/verb.h"

namespace holdfast::cli {

// "not acquired: LOCKS: BLOCKERS". The cell's refusal names no blocker, so this asks the cell, and
// tells what is in the way now. Without an answer within `timeout`, or at most 2 s, and without
// the right to read, it names all the wanted locks and no blocker.
std::string not_acquired_text(Cell& cell, const AcquireOptions& options,
                              std::chrono::milliseconds timeout);

}  // namespace holdfast::cli

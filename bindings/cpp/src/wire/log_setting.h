// The environment variable HOLDFAST_LOG. location.cc reads it, with the client's other settings.
#pragma once

#include <holdfast/holdfast.h>

#include <optional>

namespace holdfast::client {

// The lowest level that is written to stderr. nullopt: the variable is unset, empty or invalid. An
// invalid value causes a warning.
std::optional<LogLevel> stderr_log_level(const CellOptions& options);

}  // namespace holdfast::client

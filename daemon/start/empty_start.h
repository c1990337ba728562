// Decides whether a node that belongs to no cell yet may start.
//
// An empty node could bootstrap a second cell, or an open one, merely because a setting is missing.
// So it starts on a network only with settings that say what is meant. A node that has data always
// starts, because refusing it after an upgrade would stop a working cell.
#pragma once

#include <stdexcept>

#include "daemon/config/config.h"

namespace holdfast::daemon {

// The packaged service was installed, but not configured yet. This is not a failure.
class NotConfigured : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

class SettingMissing : public std::runtime_error {
  using std::runtime_error::runtime_error;
};

// Throws one of the exceptions above if an empty node must not start with this configuration.
void check_empty_start(const Config& config);

}  // namespace holdfast::daemon

// Tracks where the machine's system service keeps its data.
//
// An empty data directory bootstraps a new cell. That is wrong if the data still exists: on a disk
// that isn't mounted, or in the directory that the node used before `data-dir` was set. So a file
// in the package's directory records where the data is, and a start that contradicts it is refused.
#pragma once

#include <string>

#include "daemon/config/config.h"

namespace holdfast::daemon {

// Whether a node has ever started in this directory. Throws StoreError if that can't be determined.
bool has_data(const std::string& dir);

// Call before opening the data directory. Throws StoreError if the node's data is elsewhere.
void check_data_home(const Config& config);

// For a flag that acts on an existing cell. Throws StoreError if the directory has no data, since
// opening it would create an empty node that later starts would mistake for the real one.
void require_data(const Config& config, const char* flag);

// Call after opening the data directory. Records its location for the next start.
void note_data_home(const Config& config);

// Whether the package's directory records another location. If so, any cell in it is obsolete.
bool is_data_home_noted(const Config& config);

}  // namespace holdfast::daemon

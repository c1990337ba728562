// Where the machine's own node keeps its data.
//
// An empty data directory founds a new cell. That is wrong if the data is only out of sight: on a
// disk that isn't mounted, or in the directory that the node used before `data-dir` was set. So the
// package's directory keeps a note of where the data is, and a start that contradicts it is
// refused.
#pragma once

#include <string>

#include "daemon/config/config.h"

namespace holdfast::daemon {

// Whether a node has ever started in this directory. Throws StoreError if that can't be seen.
bool has_data(const std::string& dir);

// Before the data directory is opened. Throws StoreError if the node's data is somewhere else.
void check_data_home(const Config& config);

// For a flag that acts on the node's cell. Throws StoreError if the directory has none:
// opening it would leave an empty node there, which looks like the node's data from then on.
void require_data(const Config& config, const char* flag);

// After it was opened: remembers it for the next start.
void note_data_home(const Config& config);

// Whether the package's directory has such a note. A cell that it still holds is then out of use.
bool is_data_home_noted(const Config& config);

}  // namespace holdfast::daemon

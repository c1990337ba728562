// The last starts of this node, and how each process ended: the file `starts` in the data
// directory. Only a finding goes by it, so a file that is lost or can't be written does no harm.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace holdfast::daemon {

struct Start {
  int64_t wall_ms = 0;
  bool has_stopped = false;  // that process ended because it was asked to
};

// Adds this process, and returns all starts that are kept, oldest first.
std::vector<Start> note_start(const std::string& data_dir);
void note_clean_stop(const std::string& data_dir, std::vector<Start> starts);

}  // namespace holdfast::daemon

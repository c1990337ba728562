// This node's recent starts, and whether each process exited cleanly, in the file `starts` in the
// data directory. Only a finding depends on the file, so a failure to keep it is harmless.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace holdfast::daemon {

struct Start {
  int64_t wall_ms = 0;
  bool has_stopped = false;  // the process shut down cleanly, on request
};

// Records this process's start, and returns all recorded starts, oldest first.
std::vector<Start> note_start(const std::string& data_dir);
void note_clean_stop(const std::string& data_dir, std::vector<Start> starts);

}  // namespace holdfast::daemon

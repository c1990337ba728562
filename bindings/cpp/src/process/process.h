// Facts about this process: who it is, to be shown beside its leases.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "lockcore/base/state_rows.h"

namespace holdfast::client {

// Host, pid, user and so on; read once per process. `reason` is left empty.
const base::Owner& this_process();

// A name from the system as the cell accepts it in an owner: short, and valid UTF-8. Linux cuts
// the name of a process after 15 bytes, also inside a character.
std::string owner_field(std::string_view name);

// An agent's number of the calling thread: never 0, and never another thread's, also not of another
// process (but for the chance of 64 random bits).
uint64_t this_agent();
// A number of its own for a wait that no thread does.
uint64_t new_agent();

// A number that differs between processes and calls.
uint64_t seed_from_system();

}  // namespace holdfast::client

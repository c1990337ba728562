#include "bindings/cli/wait/outer_run.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>

#include "bindings/cli/process/proc_files.h"

namespace holdfast::cli {
namespace {

// Whether `pid` is an ancestor in this session. A daemon inherits the environment too, but it has
// its own session, and the outer run doesn't wait for it.
bool waits_for_this_process(uint64_t pid) {
  for (auto above = read_process(getppid()); above; above = read_process(above->parent)) {
    if (static_cast<uint64_t>(above->pid) == pid) return above->session == getsid(0);
  }
  return false;
}

}  // namespace

void find_outer_run(Cell& cell, const Callback<std::string>& done) {
  const char* const lock = std::getenv("HOLDFAST_LOCK");
  const char* const named = std::getenv("HOLDFAST_LEASE");
  if (lock == nullptr || named == nullptr) return done(std::string(), nullptr);
  // Another cell may have a lease with the same id, so also check the holder's pid.
  cell.describe_async(lock, [lease = std::string(named), done](const std::optional<LockInfo>& info,
                                                               const Error* error) {
    // Treat a permission error as "no outer run": the inner job may run under another identity,
    // which isn't allowed to read the outer run's lock.
    if (!info && error->code() != Code::invalid_argument &&
        error->code() != Code::permission_denied) {
      return done(std::nullopt, error);
    }
    const bool is_outer =
        info && std::ranges::any_of(info->holders, [&](const Holder& holder) {
          return holder.lease == lease && waits_for_this_process(holder.owner.pid);
        });
    done(is_outer ? lease : std::string(), nullptr);
  });
}

}  // namespace holdfast::cli

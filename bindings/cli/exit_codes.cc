#include "bindings/cli/exit_codes.h"

#include <algorithm>

namespace holdfast::cli {

bool has_detail(const Error& error, std::string_view name) {
  return std::any_of(error.detail().begin(), error.detail().end(),
                     [name](const auto& fact) { return fact.first == name; });
}

int exit_code_of(const Error& error) {
  switch (error.code()) {
    case Code::would_block:
    case Code::lock_delay:
    case Code::conflict: return kExitNo;
    case Code::invalid_argument:
      return has_detail(error, "configuration") ? kExitConfig : kExitUsage;
    case Code::not_leader: return kExitUnreachable;
    case Code::unavailable:
      // With an unknown outcome, but a leader that was there: it just didn't answer in time.
      return has_detail(error, "leader") ? kExitTimeout : kExitUnreachable;
    case Code::resource_exhausted: return kExitLimit;
    case Code::timeout:
    case Code::cancelled: return kExitTimeout;
    case Code::lease_not_found:
    case Code::not_held:
    case Code::lease_lost:
    case Code::lock_lost:
    case Code::compacted: return kExitLost;
    case Code::permission_denied:
    case Code::unauthenticated: return kExitDenied;
    case Code::unsupported: return kExitConfig;
    case Code::deadlock: return kExitDeadlock;
    case Code::internal:
    case Code::already_held:
    case Code::fenced:
    case Code::forked: return kExitBug;
  }
  return kExitBug;
}

bool is_outage(const Error& error) {
  const int exit = exit_code_of(error);
  return exit == kExitUnreachable || exit == kExitTimeout;
}

}  // namespace holdfast::cli

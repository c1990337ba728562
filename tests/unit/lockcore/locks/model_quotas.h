// Quotas, for the simple model: what is used is counted anew whenever somebody asks for more.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "lockcore/base/state_rows.h"

namespace holdfast::locks {

using ModelPolicies = std::map<base::PolicyKey, base::QuotaLimits>;

// Something that quotas count, or that is to come (or, below 0, to go).
struct Share {
  std::string name;  // of the lock or key; empty: a lease
  std::string user;  // empty: nobody's
  int64_t amount = 1;
};

inline bool exceeds(const ModelPolicies& policies, uint64_t base::QuotaLimits::*limit,
                    const std::vector<Share>& present, const std::vector<Share>& more) {
  for (const auto& [key, limits] : policies) {
    if (limits.*limit == 0 || key.kind == base::PolicyKind::kCapacity) continue;
    const auto sum = [&key = key](const std::vector<Share>& shares) {
      int64_t total = 0;
      for (const Share& share : shares) {
        const bool is_owners = key.kind == base::PolicyKind::kOwnerQuota;
        const bool counts = is_owners ? share.user == key.name
                                      : !share.name.empty() && share.name.starts_with(key.name);
        if (counts) total += share.amount;
      }
      return total;
    };
    if (sum(more) > 0 && sum(present) + sum(more) > static_cast<int64_t>(limits.*limit))
      return true;
  }
  return false;
}

}  // namespace holdfast::locks

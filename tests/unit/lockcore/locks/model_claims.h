// The simple model's holds and waits, and which of them stand in the way of which.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "tests/unit/lockcore/locks/model_modes.h"
#include "tests/unit/lockcore/locks/model_quotas.h"

namespace holdfast::locks {

class ModelClaims : public ModelModes {
 protected:
  struct Claim {
    std::string lock;
    uint64_t lease, holder, agent;
    base::Mode mode;
    base::LockKind kind;
    uint64_t permits, capacity;
    uint64_t token;  // 0: waits
    uint64_t client, number;
    uint64_t converts;       // the token of the hold that it waits to change; 0: a claim of its own
    std::string value = {};  // what its holder says of itself
    std::vector<uint32_t> permit_numbers = {};
  };
  struct Delay {
    uint64_t until = 0;
    std::vector<Claim> lost;
  };

  // A hold that was released by force, and still blocks others.
  struct Forced {
    Claim hold;
    uint64_t until, delay_until;
  };

  // The former holds of this lock that still block others.
  std::vector<Claim> lost_holds(const std::string& lock) const {
    std::vector<Claim> lost;
    if (const auto delay = delays_.find(lock); delay != delays_.end()) lost = delay->second.lost;
    for (const auto& [token, forced] : forced_) {
      if (forced.hold.lock == lock) lost.push_back(forced.hold);
    }
    return lost;
  }
  bool is_forced(const std::string& lock, base::Token token, base::LeaseId lease) const {
    const auto forced = forced_.find(token.value);
    return forced != forced_.end() && forced->second.hold.lock == lock &&
           forced->second.hold.lease == lease.value;
  }

  bool is_drained(const std::string& lock) const {
    return std::any_of(policies_.begin(), policies_.end(), [&](const auto& policy) {
      const base::PolicyKey& key = policy.first;
      return key.kind == base::PolicyKind::kDrain && lock.starts_with(key.name);
    });
  }
  // The first waiter for this lock that nothing blocks, conversions before the others.
  const Claim* next_due(const std::string& lock) const {
    for (const bool conversions : {true, false}) {
      for (const Claim& c : claims_) {
        if (c.lock != lock || c.token != 0 || (c.converts != 0) != conversions) continue;
        if (may_have_all(c)) return &c;
      }
    }
    return nullptr;
  }
  // Nothing blocks the request that `waiter` is a part of, in any lock.
  bool may_have_all(const Claim& waiter) const {
    for (size_t i = 0; i < claims_.size(); ++i) {
      const Claim& c = claims_[i];
      if (c.token != 0 || c.client != waiter.client || c.number != waiter.number) continue;
      if (is_blocked(c, i)) return false;
    }
    return true;
  }
  // Would `claim`, at this place among the claims, have to wait?
  bool is_blocked(const Claim& claim, size_t place) const {
    return is_blocked(claim, place, [](const Claim&) { return true; });
  }
  template <class Counts>
  bool is_blocked(const Claim& claim, size_t place, Counts counts) const {
    if (is_drained(claim.lock)) return true;
    uint64_t permits = claim.permits;
    for (const Claim& lost : lost_holds(claim.lock)) {
      permits += lost.permits;
      const bool counts_modes = claim.kind != base::LockKind::kSemaphore;
      if (counts_modes && !is_compatible(claim.mode, lost.mode)) return true;
    }
    for (size_t i = 0; i < claims_.size(); ++i) {
      const Claim& other = claims_[i];
      if (other.lock != claim.lock || i == place || !counts(other)) continue;
      if (claim.converts != 0 && other.token == claim.converts) continue;
      const bool is_ahead =
          (other.converts != 0) == (claim.converts != 0) ? i < place : other.converts != 0;
      if (other.token == 0 && !is_ahead) continue;
      if (claim.kind != base::LockKind::kSemaphore) {
        if (!is_compatible(claim.mode, other.mode)) return true;
      } else if (other.token == 0) {
        return true;
      } else {
        permits += other.permits;
      }
    }
    return claim.kind == base::LockKind::kSemaphore && permits > claim.capacity;
  }

  // The lowest numbers that no holder of the semaphore has, and no lost one.
  void number_permits(Claim& hold) const {
    if (!has_level_5_ || hold.kind != base::LockKind::kSemaphore || hold.permits > 1024) return;
    const std::vector<Claim> lost = lost_holds(hold.lock);
    for (uint32_t number = 0; hold.permit_numbers.size() < hold.permits; ++number) {
      const auto has_it = [&](const Claim& c) {
        return c.lock == hold.lock && std::ranges::count(c.permit_numbers, number) != 0;
      };
      const bool is_lost = std::ranges::any_of(lost, has_it);
      if (!is_lost && std::ranges::none_of(claims_, has_it)) hold.permit_numbers.push_back(number);
    }
  }

  bool has_level_5_ = false;
  std::map<std::string, Delay> delays_;
  std::map<uint64_t, Forced> forced_;  // by token
  ModelPolicies policies_;
  std::vector<Claim> claims_;  // in the order in which they were made
};

}  // namespace holdfast::locks

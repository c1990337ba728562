// Oracle: until its wait has passed in true time, a new cell grants no lock and attaches no key to
// a lease (S5). And the end of the wait never ends an operator's drain.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "lockcore/base/state_rows.h"
#include "lockcore/locks/command.h"
#include "tests/sim/world.h"
#include "tests/unit/lockcore/locks/simple_model.h"

namespace holdfast::sim {

class RestoreWaitChecker {
 public:
  explicit RestoreWaitChecker(World& world) : world_(world) {}

  // The new cell's nodes start now. A leader's clock may be 1 % fast.
  void begin(int64_t wait_ms, const std::vector<base::PolicyRow>& policies) {
    not_before_ = world_.now() + wait_ms * 99 / 100 * kMs;
    has_operator_drain_ = std::ranges::any_of(policies, [](const base::PolicyRow& row) {
      return is_whole_cell(row.key) && row.by != kOwnAuthor;
    });
  }
  void on_wild_clock() { not_before_ = 0; }

  // `took_effect`: the model has executed the command, and has noted an event.
  void on_command(const locks::Command& command, bool took_effect) {
    const auto* change = std::get_if<locks::SetPolicy>(&command.body);
    if (change == nullptr || !is_whole_cell(change->key) || !took_effect) return;
    const bool is_own = change->by == kOwnAuthor;
    if (change->end && is_own && has_operator_drain_) {
      world_.fail("the end of a new cell's wait ends an operator's drain (S5)");
    }
    has_operator_drain_ = !change->end && !is_own;
  }

  void on_event(const locks::SimpleModel::Event& event) {
    const bool attaches_key = event.type == base::EventType::kPut && event.lease != 0;
    if (world_.now() >= not_before_ || !(attaches_key || event.type == base::EventType::kGrant)) {
      return;
    }
    world_.fail("a new cell gives out " + event.name + ", " +
                std::to_string((not_before_ - world_.now()) / kMs) +
                " ms before the old cell's leases must have expired (S5)");
  }

 private:
  static constexpr const char* kOwnAuthor = "restore";
  static bool is_whole_cell(const base::PolicyKey& key) {
    return key.kind == base::PolicyKind::kDrain && key.name.empty();
  }

  World& world_;
  int64_t not_before_ = 0;
  bool has_operator_drain_ = false;
};

}  // namespace holdfast::sim

// Waits: decides when an acquire or a conversion is submitted, and under which agent number.
//
// An acquire is held back in two cases:
//   - The client has many waits. The cell limits the waits of one client, so a session's excess
//     waits for one lock stay in a local queue, called a line. Only agents with no other hold or
//     wait enter a line, because they can't be part of a deadlock.
//   - An earlier acquire of the same agent is being cancelled, and may have been granted. The new
//     acquire could form a cycle with that grant, and the cell would report a deadlock although the
//     caller holds nothing. So it waits until the grant is released. It also waits for a hold that
//     was released during a conversion, because that release is deferred until the conversion ends.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/agents.h"
#include "bindings/cpp/src/core/holds.h"
#include "bindings/cpp/src/core/outbox.h"

namespace holdfast::client {

class Waits {
 public:
  // An acquire or a conversion of a session.
  struct Wait {
    Claimant claimant;             // has no agent number while the wait is in a line
    std::vector<HoldTerms> terms;  // of an acquire
    std::shared_ptr<Hold> hold;    // of a conversion
    bool is_in_line = false;
  };

  Waits(Calls& calls, Outbox& outbox, Agents& agents, size_t crowd)
      : calls_(calls), outbox_(outbox), agents_(agents), crowd_(crowd) {}

  // These submit the op, now or later. Its command must be complete except for the agent number.
  void begin_acquire(Op& op, base::AgentId owner, std::vector<HoldTerms> terms);
  void begin_conversion(Op& op, base::AgentId owner, std::shared_ptr<Hold> hold);
  // Records that the agent of `acquire` may unknowingly hold its locks until `op` finishes.
  void begin_giving_up(const Op& op, const locks::Acquire& acquire) {
    unsettled_.emplace(op.id, acquire);
  }
  void end(const Op& op);  // call for every op, after Calls has removed it
  // Submits the acquires that are no longer held back. end() doesn't call this for a conversion,
  // because the deferred release must be submitted first.
  void submit_settled();

  const Wait& of(const Op& op) const { return waits_.at(op.id); }
  bool is_in_line(const Op& op) const { return waits_.contains(op.id) && of(op).is_in_line; }

  size_t claims() const;  // the number of waits that are registered with Agents
  void check_invariants() const;

 private:
  struct Line {
    size_t admitted = 0;      // unfinished waits that have left the line; above 0 if any is queued
    std::set<CallId> queued;  // oldest first, since IDs increase
  };
  using LineKey = std::pair<SessionId, std::string>;
  static LineKey key_of(const Op& acquire);
  void admit(Op& op, Wait& wait, Line* line);
  void leave_line(const Op& acquire, const Wait& wait);
  void submit(Op& op);
  bool may_hold_already(const locks::Acquire& wanted) const;

  Calls& calls_;
  Outbox& outbox_;
  Agents& agents_;
  const size_t crowd_;
  std::map<CallId, Wait> waits_;
  std::map<LineKey, Line> lines_;
  size_t admitted_ = 0;  // the sum over all lines
  std::map<CallId, locks::Acquire> unsettled_;
  std::set<CallId> behind_unsettled_;
};

}  // namespace holdfast::client

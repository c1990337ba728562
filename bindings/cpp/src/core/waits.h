// Waits: when an acquire or a conversion may go to the outbox, and under which agent's number.
//
// Two things keep an acquire back:
//   - A crowd. The cell keeps only so many waits of one client. So the last waits of a session for
//     one name stay in a line here, behind those at the cell. Only agents without other claims wait
//     in a line: they can't be part of a deadlock.
//   - An acquire of the same agent that is being given up, and may have been granted. The new one
//     could close a cycle with that grant, and the cell would refuse it as a deadlock, though its
//     caller holds nothing. So it waits until the grant is back. The same goes for a hold
//     that was released during its conversion: its release waits for the conversion's end.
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
    Claimant claimant;             // without a number while the wait is in a line
    std::vector<HoldTerms> terms;  // of an acquire
    std::shared_ptr<Hold> hold;    // of a conversion
    bool is_in_line = false;
  };

  Waits(Calls& calls, Outbox& outbox, Agents& agents, size_t crowd)
      : calls_(calls), outbox_(outbox), agents_(agents), crowd_(crowd) {}

  // Both submit the op, now or later. It has its command but for the agent.
  void begin_acquire(Op& op, base::AgentId owner, std::vector<HoldTerms> terms);
  void begin_conversion(Op& op, base::AgentId owner, std::shared_ptr<Hold> hold);
  // Until `op` ends, the agent of `acquire` may hold those locks without knowing it.
  void begin_giving_up(const Op& op, const locks::Acquire& acquire) {
    unsettled_.emplace(op.id, acquire);
  }
  void end(const Op& op);  // any op, once Calls has removed it
  // Submits the acquires that nothing keeps back any more. end() doesn't do that for a
  // conversion, whose release has to go first.
  void submit_settled();

  const Wait& of(const Op& op) const { return waits_.at(op.id); }
  bool is_in_line(const Op& op) const { return waits_.contains(op.id) && of(op).is_in_line; }

  size_t claims() const;  // that Agents has of waits
  void check_invariants() const;

 private:
  struct Line {
    size_t admitted = 0;      // waits that have left the line; above 0 while any is in it
    std::set<CallId> queued;  // ids grow, so the oldest is first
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
  size_t admitted_ = 0;  // of all lines
  std::map<CallId, locks::Acquire> unsettled_;
  std::set<CallId> behind_unsettled_;
};

}  // namespace holdfast::client

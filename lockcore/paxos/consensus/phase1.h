// Phase1: collects a candidate's promises, and for each slot the accepted value with the highest
// ballot (P3). One object serves one ballot.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "lockcore/base/limits.h"
#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/members/slow_link.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

using EntriesBySlot = std::map<base::Slot, base::Entry>;

class Phase1 {
 public:
  // Asks about all slots above `chosen_upto`. `own_promise` is the write that stores the ballot.
  Phase1(const Options& options, const base::Ballot& ballot, base::Slot chosen_upto,
         base::WriteId own_promise);

  // P1: the ballot may be used only once the `own_promise` write is durable.
  bool is_ballot_durable(const WriteGate& gate) const;
  void send_prepares(const Membership& members, base::Instant now, Effects& fx);
  bool has_sent_prepares() const { return has_sent_prepares_; }
  // Asks a voter for the next part of its promise, if one is missing.
  void ask(base::NodeId node, const Membership& members, base::Instant now, Effects& fx);

  static bool is_plausible(const Promise& message);
  // Returns false, and ignores the message, if it is not the next part of the voter's promise.
  bool on_promise(base::NodeId from, const Promise& message);
  // The voter is still writing its promise, so extend the wait. Returns false if none is awaited.
  bool on_pending(base::NodeId from, base::Instant now);
  // A restarted voter may have forgotten that the slots omitted from its promise are chosen.
  void on_peer_restarted(base::NodeId peer, base::Slot chosen_upto);
  void on_tick(const Membership& members, base::Instant now, Effects& fx);
  base::Instant next_tick() const;

  struct Answer {
    base::NodeId from;
    base::Slot next;  // the next part starts here; 0: the promise is complete
    base::Slot chosen_upto;
    base::Slot first_retained;
  };
  // Returns nullopt until the complete promises, including this node's own, form a quorum. Then
  // returns the answer with the highest chosen_upto, or an empty one if none reports a chosen slot.
  std::optional<Answer> furthest_of_quorum(const Membership& members) const;
  // The result of phase 1. Call it once this node has caught up with furthest_of_quorum().
  EntriesBySlot take_values(base::Slot chosen_upto);

  void check_invariants(const WriteGate& gate) const;

 private:
  struct Question {
    uint64_t max_bytes = base::kFirstPromiseBytes;
    AwaitedReply part;
  };
  Answer* find_answer(base::NodeId from);

  base::Duration heartbeat_;
  base::Ballot ballot_;
  base::Slot from_;
  base::WriteId own_promise_;
  bool has_sent_prepares_ = false;
  base::Instant remind_at_;
  std::map<base::NodeId, Question> questions_;  // by voter, until its promise is complete
  std::vector<Answer> answers_;
  EntriesBySlot values_;  // per slot, the reported entry with the highest ballot
};

}  // namespace holdfast::paxos

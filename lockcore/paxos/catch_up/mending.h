// Mending: a node that lost log rows or its state.db to damage doesn't vote until the other nodes
// have given the data back (P11).
//
// A damaged row may have been this node's vote for a chosen value. No node can rule that out: it
// proves nothing that another node lacks the row. So while a slot is in doubt, this node doesn't
// promise, accept or ask to lead. It follows a leader and asks its peers for chosen entries, until
// every slot in doubt has a durable chosen value. A slot above all chosen ones stays in doubt until
// the others choose something there (Leader::slots_to_fill).
//
// If state.db is lost, or older than the first row of the log, no vote is in doubt. But the log
// says nothing about the trimmed slots, which were chosen. A candidate would read a promise without
// them as "nothing was accepted there". So the node waits until a snapshot or fetched entries close
// the gap below its log.
//
// Two voters choose nothing without each other, so in a pair a node with lost rows does vote. That
// is safe: the other voter accepted every chosen value and is the only candidate, so phase 1 needs
// none of the lost rows. The candidate says that its ballot has two voters (Prepare::of_pair),
// because this node's own configuration may be older or newer. And a vote in a ballot at or above
// the promise would have replaced the lost row anyway.
#pragma once

#include <optional>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class Mending {
 public:
  // Logs what was lost, if anything was.
  Mending(const Options& options, const base::RecoveredLog& recovered, const Log& log, Effects& fx);

  bool is_active(const Log& log) const { return log.durable_upto() < rows_upto_ || has_gap(log); }
  base::Slot upto(const Log& log) const;  // the last slot in doubt
  StateHealth health(const Log& log) const;
  // These two are true for an undamaged node, and in a pair.
  bool may_promise(const Prepare& message, const Log& log) const;
  bool may_accept(const Membership& members, const Log& log) const;

  // Returns the peer to fetch the slots through upto() from, if it is time to ask one.
  // `is_catching_up`: entries or a snapshot are on their way already.
  std::optional<base::NodeId> on_tick(const Membership& members, const Log& log,
                                      bool is_catching_up, base::Instant now);
  void on_fetch_reply(const FetchReply& message);
  void finish_turn(const Log& log, Effects& fx);  // logs the end of the mending
  base::Instant next_tick(const Log& log) const;

  // -- damage that is found while the process runs. No vote is in doubt: the memory is intact.
  // This row of log.db is damaged, and is no longer in memory.
  void on_old_row_damaged(base::Slot slot, const Log& log, Effects& fx);
  // Where to trim the log now to get rid of such rows. 0: nowhere.
  base::Slot take_trim_point(const Log& log);
  void on_state_damaged() { is_state_damaged_ = true; }
  // Whether this node may restart with an empty state.db now. Two nodes must never do that at once:
  // the others might be no quorum, or have no intact state.
  static bool may_discard_state(const Membership& members);

 private:
  static bool has_gap(const Log& log) { return log.recorded() < log.gap_upto(); }
  bool lacks_values(const Log& log) const;

  base::Duration heartbeat_;
  base::Slot rows_upto_;  // the last row that was damaged at the start
  base::NodeId last_asked_;
  base::Instant ask_at_;
  bool is_end_logged_ = true;
  base::Slot trim_through_;  // the last old row that is damaged
  bool is_state_damaged_ = false;
};

}  // namespace holdfast::paxos

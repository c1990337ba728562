// Mending: the repair of corrupt data (P11). A node that has lost log rows or its state.db doesn't
// vote until it has fetched the lost data from other nodes.
//
// A corrupt row may have been this node's vote for a chosen value, so its slot is *in doubt*. That
// another node lacks the row doesn't rule this out. While any slot is in doubt, this node doesn't
// promise, accept or start elections. It follows a leader and fetches chosen entries, until every
// slot in doubt has a durable chosen value. A slot above all chosen ones stays in doubt until the
// other nodes choose a value for it (Leader::slots_to_fill).
//
// If state.db is lost, or ends before the log begins, no vote is in doubt. But the node can't
// report the trimmed slots, which were chosen, and a candidate would take their absence from a
// promise to mean that nothing was accepted there. So the node doesn't vote until a snapshot or
// fetched entries close the gap below its log.
//
// A cell of two voters can't choose anything without both, so there a node with lost rows does
// vote. This is safe: the other voter has accepted every chosen value and is the only candidate, so
// phase 1 needs none of the lost rows. Also, a vote in a ballot at or above the promise would have
// overwritten the lost row anyway. The candidate states that its ballot has two voters
// (Prepare::of_pair), because this node's own configuration may be older or newer.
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
  base::Slot upto(const Log& log) const;  // the last slot that needs repair
  StateHealth health(const Log& log) const;
  // A node may promise and accept if it has nothing to repair. In a cell of two voters, it may also
  // do so if it has lost only log rows.
  bool may_promise(const Prepare& message, const Log& log) const;
  bool may_accept(const Membership& members, const Log& log) const;

  // Returns the peer from which to fetch the slots through upto(), if a request is due.
  // `is_catching_up` means that a fetch or a snapshot download is already in progress.
  std::optional<base::NodeId> on_tick(const Membership& members, const Log& log,
                                      bool is_catching_up, base::Instant now);
  void on_fetch_reply(const FetchReply& message);
  void finish_turn(const Log& log, Effects& fx);  // logs the completion of the repair
  base::Instant next_tick(const Log& log) const;

  // -- corruption found at run time. No vote is in doubt, because memory is intact.
  // The row of `slot` is corrupt in log.db, and is no longer in memory.
  void on_old_row_damaged(base::Slot slot, const Log& log, Effects& fx);
  // Returns the slot below which to trim the log to delete such corrupt rows. 0: don't trim now.
  base::Slot take_trim_point(const Log& log);
  void on_state_damaged() { is_state_damaged_ = true; }
  // Whether this node may discard its corrupt state.db now, and restart without one. Two nodes must
  // never do so at once, because the remaining nodes might not form a quorum, or might have no
  // intact state.db to copy.
  static bool may_discard_state(const Membership& members);

 private:
  static bool has_gap(const Log& log) { return log.recorded() < log.gap_upto(); }
  bool lacks_values(const Log& log) const;

  base::Duration heartbeat_;
  base::Slot rows_upto_;  // the last row that was found corrupt at startup
  base::NodeId last_asked_;
  base::Instant ask_at_;
  bool is_end_logged_ = true;
  base::Slot trim_through_;  // the last corrupt row that is no longer in memory
  bool is_state_damaged_ = false;
};

}  // namespace holdfast::paxos

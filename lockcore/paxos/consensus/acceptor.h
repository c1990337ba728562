// Acceptor: promises ballots and accepts entries. It replies only once they are durable (P2).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/log/log.h"
#include "lockcore/paxos/log/write_gate.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos {

class Acceptor {
 public:
  Acceptor(const Options& options, const base::RecoveredLog& recovered, Log& log, WriteGate& gate);

  // The highest promise, even if it isn't durable yet. No accepted row has a higher ballot.
  const base::Ballot& promised() const { return promised_; }
  // The highest round of any ballot that this node has seen. Its next ballot is above it (P1).
  uint64_t highest_round() const { return highest_round_; }
  void note_ballot(const base::Ballot& seen);

  // Returns true if `ballot` belongs to `from` and no higher ballot is promised. If a higher one
  // is, sends a Reject.
  bool admit(base::NodeId from, const base::Ballot& ballot, Effects& fx);
  // Promises a ballot above the current promise, and adds it to this turn's write.
  void promise(const base::Ballot& ballot);
  // P14: retracts the promise of this node's own ballot, for which it has sent no Prepare and never
  // will. The disk keeps the higher promise, which is always safe.
  void withdraw_to(const base::Ballot& earlier);
  // Phase 1b: reports the accepted rows. The caller has already promised the message's ballot.
  void answer_prepare(base::NodeId from, const Prepare& message, Effects& fx);
  // Phase 2b, for a ballot that passed admit(). If an entry's value must equal the one in the log
  // but doesn't, the nodes' logs have diverged, and the entry's slot is returned.
  std::optional<base::Slot> accept(base::NodeId from, Accept message, bool mends, Effects& fx);
  // Installing a snapshot replaces old rows, but must keep the promise (S4).
  void on_snapshot_installed();

  void check_invariants() const;

 private:
  enum class Verdict { kAccepted, kIgnored, kDiverged };
  Verdict accept_entry(base::Entry entry, bool mends);

  Log& log_;
  WriteGate& gate_;
  size_t message_bytes_;
  base::Ballot promised_;
  base::Ballot written_;  // the highest promise handed to the log writer; >= promised_
  uint64_t highest_round_;
  // The last Prepare that was answered, and the write for which its Promise had to wait.
  struct Answered {
    base::Ballot ballot;
    base::Slot from;
    base::WriteId after;
  } answered_;
  mutable base::Ballot checked_promised_;  // at the last check_invariants()
};

}  // namespace holdfast::paxos

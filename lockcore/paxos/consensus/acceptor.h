// Acceptor: promises ballots and accepts entries. Each is durable before it is answered (P2).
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

  // Counting the writes under way. No row that this node accepted has a higher ballot.
  const base::Ballot& promised() const { return promised_; }
  // Of all ballots that this node has seen anywhere. Its next own ballot is above it (P1).
  uint64_t highest_round() const { return highest_round_; }
  void note_ballot(const base::Ballot& seen);

  // True: `from` leads or asks to lead in `ballot`, and no higher ballot is promised. A lower
  // ballot is answered with a Reject.
  bool admit(base::NodeId from, const base::Ballot& ballot, Effects& fx);
  // Promises a ballot above the present promise, in this turn's write.
  void promise(const base::Ballot& ballot);
  // P14: takes back the promise of this node's own ballot, for which it has sent no Prepare, and
  // never will. The disk keeps the higher promise, which is always safe.
  void withdraw_to(const base::Ballot& earlier);
  // Phase 1b: reports the accepted rows. The message's ballot is promised already.
  void answer_prepare(base::NodeId from, const Prepare& message, Effects& fx);
  // Phase 2b, for an admitted ballot. If the log has another value than an entry, and both must be
  // the same, the logs of the cell have diverged: returns that slot.
  std::optional<base::Slot> accept(base::NodeId from, Accept message, bool mends, Effects& fx);
  // A snapshot replaces the old rows, and never the promise (S4).
  void on_snapshot_installed();

  void check_invariants() const;

 private:
  enum class Verdict { kAccepted, kIgnored, kDiverged };
  Verdict accept_entry(base::Entry entry, bool mends);

  Log& log_;
  WriteGate& gate_;
  size_t message_bytes_;
  base::Ballot promised_;
  base::Ballot written_;  // the promise that went to the disk; >= promised_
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

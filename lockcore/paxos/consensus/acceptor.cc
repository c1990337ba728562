#include "lockcore/paxos/consensus/acceptor.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

Acceptor::Acceptor(const Options& options, const base::RecoveredLog& recovered, Log& log,
                   WriteGate& gate)
    : log_(log),
      gate_(gate),
      message_bytes_(options.message_bytes),
      promised_(recovered.promised),
      written_(promised_),
      highest_round_(promised_.round) {
  for (const base::Entry& entry : recovered.entries) {
    if (entry.slot > log.applied()) note_ballot(entry.ballot);
  }
}

void Acceptor::note_ballot(const base::Ballot& seen) {
  highest_round_ = std::max(highest_round_, seen.round);
}

bool Acceptor::admit(base::NodeId from, const base::Ballot& ballot, Effects& fx) {
  if (!is_ballot_of(from, ballot)) return false;
  note_ballot(ballot);
  if (ballot >= promised_) return true;
  fx.send(from, Reject{ballot, promised_});
  return false;
}

void Acceptor::promise(const base::Ballot& ballot) {
  HF_ASSERT(ballot > promised_);
  promised_ = ballot;
  note_ballot(ballot);
  written_ = std::max(written_, ballot);
  gate_.open().promised = written_;
}

void Acceptor::withdraw_to(const base::Ballot& earlier) {
  HF_ASSERT(earlier < promised_);
  promised_ = checked_promised_ = earlier;
}

void Acceptor::answer_prepare(base::NodeId from, const Prepare& message, Effects& fx) {
  // A candidate resends its Prepare on each new connection. A Promise that is still waiting for the
  // disk will use that connection too, so a second copy would only waste bandwidth.
  const bool is_repeated = answered_.ballot == message.ballot && answered_.from == message.from;
  if (is_repeated && !gate_.is_durable(answered_.after)) return;
  answered_ = {message.ballot, message.from, gate_.last()};

  Promise reply{message.ballot, log_.first_retained(), log_.chosen_upto(), {}, message.from, {}};
  size_t bytes = 0;
  size_t max_bytes = message_bytes_;
  if (message.max_bytes != 0) max_bytes = std::min<uint64_t>(max_bytes, message.max_bytes);
  const base::Slot first =
      std::max({message.from, log_.chosen_upto().next(), log_.first_in_memory()});
  for (base::Slot slot = first; slot <= log_.last(); slot = slot.next()) {
    const Row* row = log_.find(slot);
    if (row == nullptr) continue;
    if (HF_MUTANT(promise_leaves_out_pending) && !log_.is_durable(*row)) continue;
    bytes += row->entry.bytes();
    if (!reply.entries.empty() && bytes > max_bytes) {
      reply.next = slot;
      break;
    }
    reply.entries.push_back(row->entry);
  }
  if (HF_MUTANT(promise_before_durable)) return fx.send(from, std::move(reply));
  // P2: the reply may include rows that are still being written, so hold it until they are durable.
  gate_.hold({from, std::move(reply)}, fx);
}

std::optional<base::Slot> Acceptor::accept(base::NodeId from, Accept message, bool mends,
                                           Effects& fx) {
  if (message.ballot > promised_ && !HF_MUTANT(accept_keeps_promise)) promise(message.ballot);
  Accepted reply{message.ballot, {}, message.confirm};
  for (base::Entry& entry : message.entries) {
    const base::Slot slot = entry.slot;
    switch (accept_entry(std::move(entry), mends)) {
      case Verdict::kAccepted: reply.slots.push_back(slot); break;
      case Verdict::kIgnored: break;
      case Verdict::kDiverged: return slot;
    }
  }
  // P8: echoing the confirm counter states that this node had promised no higher ballot when the
  // Accept arrived. So the reply stays valid even if this node promises a higher ballot while the
  // reply waits for the disk.
  if (HF_MUTANT(accept_before_durable)) {
    fx.send(from, std::move(reply));
  } else if (gate_.held() < base::kMaxHeldAnswers) {
    // Replies must not pile up behind a stalled disk, so drop them beyond the limit.
    gate_.hold({from, std::move(reply)}, fx);
  }
  return std::nullopt;
}

Acceptor::Verdict Acceptor::accept_entry(base::Entry entry, bool mends) {
  if (entry.slot > log_.window_end() || log_.writer_is_full(false)) return Verdict::kIgnored;
  // Ignore a slot that was applied long ago, and whose row is no longer in memory. The entry may be
  // a late message with a different value, from a leader that was deposed before the slot was
  // chosen, so it must not overwrite the row. The promise doesn't exclude that leader, because a
  // row of a higher ballot can be fetched without a promise. A leader that needs this vote sees
  // from the heartbeat replies that the slot is chosen, and fetches it.
  if (entry.slot < std::max(log_.first_in_memory(), log_.first_retained())) {
    return Verdict::kIgnored;
  }
  // P11: a node that has lost rows replaces them in slot order, so that after a restart it can
  // still detect which rows are missing.
  if (mends && entry.slot > log_.chosen_upto().next() && !log_.find({entry.slot.value - 1})) {
    return Verdict::kIgnored;
  }
  if (const Row* row = log_.find(entry.slot)) {
    if (row->entry.ballot > entry.ballot) return Verdict::kIgnored;  // a deposed leader's message
    // A ballot proposes one value per slot, and once a value is chosen, later ballots propose it.
    if ((row->chosen || row->entry.ballot == entry.ballot) && !same_value(row->entry, entry)) {
      return Verdict::kDiverged;
    }
    if (row->entry.ballot == entry.ballot) return Verdict::kAccepted;  // a retransmission
  }
  log_.put(std::move(entry));
  return Verdict::kAccepted;
}

void Acceptor::on_snapshot_installed() {
  if (HF_MUTANT(install_forgets_promise)) promised_ = {};
}

void Acceptor::check_invariants() const {
  HF_ASSERT(gate_.facts().promised <= written_);
  HF_ASSERT(promised_ <= written_);
  HF_ASSERT(written_.round <= highest_round_);
  HF_ASSERT(promised_ >= checked_promised_);
  checked_promised_ = promised_;
}

}  // namespace holdfast::paxos

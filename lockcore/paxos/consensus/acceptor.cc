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
  // A candidate repeats its Prepare on each new link. A Promise that still waits for the disk will
  // use that link too, and a second copy would only occupy it.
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
  // P2: the reply includes rows that are still with the writer, so it waits for all of them.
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
  // P8: the echo says that no higher ballot is promised now, after the counter was drawn. That
  // stays true if the promise rises while the reply waits.
  if (HF_MUTANT(accept_before_durable)) {
    fx.send(from, std::move(reply));
  } else if (gate_.held() < base::kMaxHeldAnswers) {
    // Replies must not pile up behind a stalled disk. Beyond the limit they count as lost.
    gate_.hold({from, std::move(reply)}, fx);
  }
  return std::nullopt;
}

Acceptor::Verdict Acceptor::accept_entry(base::Entry entry, bool mends) {
  if (entry.slot > log_.window_end() || log_.writer_is_full(false)) return Verdict::kIgnored;
  // The slot was applied long ago, and its row isn't in memory. That row may have a higher ballot,
  // because a fetch needs no promise. The entry may be a late message with another value, from a
  // leader that was deposed before the slot was chosen. It must not replace the row. A leader that
  // needs our vote here learns from our heartbeat replies that we know more, and fetches the slot.
  if (entry.slot < std::max(log_.first_in_memory(), log_.first_retained())) {
    return Verdict::kIgnored;
  }
  // P11: lost rows are replaced from the lowest one up, so a restart finds the slots still in
  // doubt.
  if (mends && entry.slot > log_.chosen_upto().next() && !log_.find({entry.slot.value - 1})) {
    return Verdict::kIgnored;
  }
  if (const Row* row = log_.find(entry.slot)) {
    if (row->entry.ballot > entry.ballot) return Verdict::kIgnored;  // the same late message
    // A ballot proposes one value per slot, and later ballots propose the chosen value.
    if ((row->chosen || row->entry.ballot == entry.ballot) && !same_value(row->entry, entry)) {
      return Verdict::kDiverged;
    }
    if (row->entry.ballot == entry.ballot) return Verdict::kAccepted;  // it was sent again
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

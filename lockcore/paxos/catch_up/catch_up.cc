#include "lockcore/paxos/catch_up/catch_up.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

namespace {

constexpr int64_t kFetchHeartbeats = 2;  // the reply may need a read from a busy disk

// The last slot that is covered by the chosen log, or by the snapshot being downloaded.
base::Slot covered_upto(const CatchUp::Position& at) {
  return std::max(at.chosen_upto, at.snapshot_slot);
}

}  // namespace

void CatchUp::fetch_from(base::NodeId source, base::Slot upto) {
  if (source_ != source) end_fetch();
  source_ = source;
  target_ = upto;
}

void CatchUp::on_chosen_elsewhere(base::NodeId source, base::Slot upto, base::Slot chosen_upto,
                                  base::Instant now) {
  if (upto <= chosen_upto || upto.value >= kMaxCounter) return;
  // Keep the current source only until its reply is overdue. It may be a paused node, which keeps
  // its connections open but never replies.
  if (is_under_way_ && now < late_at_ && source_ != source) return;
  fetch_from(source, upto);
}

bool CatchUp::is_fetching(base::Slot chosen_upto, base::Instant now) const {
  return source_ && target_ > chosen_upto && now < late_at_;
}

void CatchUp::finish_turn(const Position& at, base::Instant now, Effects& fx) {
  prune_buffer(at);
  const base::Slot from = fetched_upto(at).next();
  if (!source_ || target_ < from) return end_fetch();
  const base::Slot to = std::min(target_, room_upto(at));
  if (is_under_way_ || to < from) return;
  fx.send(source_, Fetch{from, to});
  is_under_way_ = true;
  asked_from_ = from;
  reply_ = AwaitedReply(now, heartbeat_, kFetchHeartbeats);
  late_at_ = std::min(late_at_, now + election_);
}

base::Slot CatchUp::fetched_upto(const Position& at) const {
  return buffer_.empty() ? covered_upto(at) : buffer_.back().slot;
}

// The last slot that this node has the capacity to fetch now.
base::Slot CatchUp::room_upto(const Position& at) const {
  // A snapshot's slot is unknown until its first part arrives, so fetching pauses until then.
  if (fetched_upto(at) == at.chosen_upto) return at.is_blocked ? at.chosen_upto : at.window_end;
  const bool has_room = buffer_bytes_ < base::kMaxFetchedAheadBytes + at.snapshot_bytes;
  return has_room && !HF_MUTANT(log_fetched_after_snapshot) ? target_ : at.chosen_upto;
}

bool CatchUp::is_plausible(const FetchReply& message) {
  if (!message.from || message.chosen_upto.value >= kMaxCounter) return false;
  base::Slot expected = message.from;
  for (const base::Entry& entry : message.entries) {
    if (!well_formed(entry) || entry.slot != expected || entry.slot > message.chosen_upto) {
      return false;
    }
    expected = expected.next();
  }
  return true;
}

CatchUp::Delivery CatchUp::take_entries(FetchReply& message, const Position& at) {
  prune_buffer(at);
  const base::Slot had_upto = fetched_upto(at);
  const bool is_above_snapshot = had_upto > at.chosen_upto && message.from > at.chosen_upto.next();
  if (!is_above_snapshot) return {std::move(message.entries), had_upto};
  for (base::Entry& entry : message.entries) {
    if (entry.slot != fetched_upto(at).next()) continue;
    buffer_bytes_ += entry.bytes();
    buffer_.push_back(std::move(entry));
  }
  return {{}, had_upto};
}

bool CatchUp::finish_reply(base::NodeId from, const FetchReply& message, base::Slot had_upto,
                           const Position& at) {
  if (source_ != from) return false;
  // The requested slots may have arrived in Accepts in the meantime.
  const bool had_it = message.from == asked_from_ && message.from <= had_upto;
  if (fetched_upto(at) > had_upto || had_it) {
    end_fetch();  // finish_turn() asks for more
  } else if (message.chosen_upto < message.from) {
    forget_source();  // the source knows less than it reported, so it has restarted
  } else if (message.first_retained > message.from) {
    forget_source();
    return message.from == at.chosen_upto.next();
  }
  // Any other reply is a late duplicate, or the source found nothing. on_tick() triggers a retry.
  return false;
}

// Buffered entries are moved into the log only once its previous write is durable. Queuing them all
// at once would make a slow disk appear stalled.
bool CatchUp::has_buffered(const Position& at) const {
  return !buffer_.empty() && buffer_.front().slot == at.chosen_upto.next() &&
         at.chosen_upto < at.window_end && at.durable_upto == at.chosen_upto;
}

std::vector<base::Entry> CatchUp::take_buffered(const Position& at) {
  std::vector<base::Entry> entries;
  const uint64_t bytes_before = buffer_bytes_;
  while (!buffer_.empty() && buffer_.front().slot <= at.window_end &&
         bytes_before - buffer_bytes_ < base::kMaxFetchBytes) {
    entries.push_back(pop_buffered());
  }
  return entries;
}

base::Entry CatchUp::pop_buffered() {
  base::Entry entry = std::move(buffer_.front());
  buffer_.pop_front();
  buffer_bytes_ -= entry.bytes();
  return entry;
}

// Drops buffered entries that are no longer needed, or all of them if their snapshot was abandoned.
void CatchUp::prune_buffer(const Position& at) {
  while (!buffer_.empty() && buffer_.front().slot != covered_upto(at).next()) pop_buffered();
}

void CatchUp::on_slow_link(base::NodeId peer, base::Instant until) {
  if (source_ == peer) late_at_ = until;
}

void CatchUp::on_peer_lost(base::NodeId peer) {
  if (source_ == peer) forget_source();
}

void CatchUp::on_tick(const Membership& members, base::Instant now, Effects& fx) {
  if (!is_under_way_ || !reply_.is_lost(members.find(source_), now, fx)) return;
  is_under_way_ = false;
  late_at_ = now;
}

void CatchUp::end_fetch() {
  is_under_way_ = false;
  late_at_ = base::kNever;
}

void CatchUp::forget_source() {
  source_ = {};
  end_fetch();
}

}  // namespace holdfast::paxos

#include "lockcore/paxos/log/write_gate.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

WriteGate::WriteGate(const base::RecoveredLog& recovered, base::Duration stall_timeout)
    : stall_timeout_(stall_timeout),
      facts_{recovered.promised, recovered.last_slot, recovered.founding} {
  for (const base::Entry& entry : recovered.entries) {
    facts_.highest_accepted = std::max(facts_.highest_accepted, entry.slot);
  }
  durable_facts_ = facts_;
}

base::LogWrite& WriteGate::open() {
  if (!open_) {
    last_ = last_.next();
    open_.emplace();
    open_->id = last_;
  }
  return *open_;
}

base::WriteId WriteGate::add(const base::Entry& entry) {
  added_bytes_ += entry.bytes();
  open().entries.push_back(entry);
  return last_;
}

void WriteGate::seal(base::Instant now, Effects& fx) {
  if (!open_) return;
  if (open_->promised) {
    HF_ASSERT(*open_->promised >= facts_.promised);
    facts_.promised = *open_->promised;
  }
  if (open_->founding) facts_.founding = *open_->founding;
  for (const base::Entry& entry : open_->entries) {
    facts_.highest_accepted = std::max(facts_.highest_accepted, entry.slot);
  }
  if (open_->first_retained) {
    const base::Slot below{open_->first_retained->value - 1};  // log.db had it, or a snapshot has
    facts_.highest_accepted = std::max(facts_.highest_accepted, below);
  }
  if (idle() && now - written_at_ > stall_timeout_) slow_since_ = now;
  sealed_.push_back({open_->id, now, facts_, added_bytes_});
  fx.writes.push_back(std::move(*open_));
  open_.reset();
}

void WriteGate::hold(Outgoing out, Effects& fx) {
  if (last_ == durable_) {
    fx.messages.push_back(std::move(out));
  } else {
    held_.push_back({last_, std::move(out)});
  }
}

bool WriteGate::written(base::WriteId id, base::Instant now, Effects& fx) {
  if (id <= durable_) return false;
  HF_ASSERT(id <= last_);
  HF_ASSERT(!open_ || id < open_->id);
  durable_ = id;
  last_write_ = std::max(now - std::max(sealed_.front().at, written_at_), base::Duration{});
  if (last_write_ <= stall_timeout_) slow_since_ = now;
  written_at_ = now;
  while (!sealed_.empty() && sealed_.front().id <= id) {
    durable_facts_ = sealed_.front().facts;
    durable_bytes_ = sealed_.front().added_bytes;
    sealed_.pop_front();
  }
  while (!held_.empty() && held_.front().after <= id) {
    fx.messages.push_back(std::move(held_.front().out));
    held_.pop_front();
  }
  return true;
}

std::optional<base::Instant> WriteGate::oldest() const {
  if (sealed_.empty()) return std::nullopt;
  return sealed_.front().at;
}

bool WriteGate::is_stalled(base::Instant now) const {
  return !idle() && now >= stalls_at() && !HF_MUTANT(disk_stall_unnoticed);
}

base::Instant WriteGate::stalls_at() const {
  return idle() ? base::kNever : sealed_.front().at + stall_timeout_ + base::Duration{1};
}

base::Instant WriteGate::hangs_at() const {
  if (idle() || HF_MUTANT(resigns_for_a_hiccup)) return stalls_at();
  const base::Instant began_at = std::max(sealed_.front().at, written_at_);
  return std::max(stalls_at(), std::min(began_at + kLongestHiccup, slow_since_ + kLongestSlowRun));
}

// A write keeps the age that it had before the pause. A busy host pauses the process every few
// seconds, so a hung write that started over each time would never be old enough to resign for.
void WriteGate::exclude_pause(base::Instant since, base::Instant now) {
  const base::Duration pause = now - since;
  for (Sealed& write : sealed_) {
    write.at = HF_MUTANT(pause_resets_write_age) ? now : write.at + pause;
  }
  written_at_ = written_at_ + pause;
  slow_since_ = slow_since_ + pause;
}

}  // namespace holdfast::paxos

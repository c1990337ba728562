// WriteGate: collects the writes to log.db, and holds messages back until they are durable (P2).
//
// One turn makes one LogWrite, so one transaction stores all of it (P12). A message that depends on
// a write waits here, first in, first out, until written().
#pragma once

#include <deque>
#include <optional>

#include "lockcore/base/log_row.h"
#include "lockcore/base/time.h"
#include "lockcore/paxos/effects.h"

namespace holdfast::paxos {

// What a restart would find. A Hello reports only this: the peer remembers it, and takes a later
// Hello that reports less for an old copy of the disk (P10).
struct DurableFacts {
  base::Ballot promised;
  base::Slot highest_accepted;
  base::FoundingState founding = base::FoundingState::kEmpty;
};

// Other nodes wait so long for a write. After that they take the disk for dead, not for slow.
constexpr auto kLongestWrite = base::Duration::from_ms(60'000);
// A shorter stall is a hiccup, which is not worth an election (L4).
constexpr auto kLongestHiccup = base::Duration::from_ms(3'000);
// A disk is slow for good when one write after the other has stalled for so long.
constexpr auto kLongestSlowRun = base::Duration::from_ms(10'000);

class WriteGate {
 public:
  // The disk counts as stalled when a write takes longer than `stall_timeout`.
  WriteGate(const base::RecoveredLog& recovered, base::Duration stall_timeout);

  // The write of this turn; opened when first asked for.
  base::LogWrite& open();
  // Puts a row into that write.
  base::WriteId add(const base::Entry& entry);
  size_t bytes() const { return added_bytes_ - durable_bytes_; }  // of rows not durable yet
  bool is_open() const { return open_.has_value(); }
  // Hands the turn's write to the driver, if there is one.
  void seal(base::Instant now, Effects& fx);
  // Sends `out` once everything handed over so far, this turn's write included, is durable: at once
  // if it all is.
  void hold(Outgoing out, Effects& fx);
  // Everything through `id` is durable: its messages go. False: that was known before.
  bool written(base::WriteId id, base::Instant now, Effects& fx);

  base::WriteId last() const { return last_; }  // the newest one, opened or handed over
  base::WriteId durable() const { return durable_; }
  bool is_durable(base::WriteId id) const { return id <= durable_; }
  bool idle() const { return sealed_.empty(); }  // nothing is with the writer
  const DurableFacts& facts() const { return durable_facts_; }
  // When the oldest write that is still with the writer was handed over, plus any pauses since.
  std::optional<base::Instant> oldest() const;
  // How long the disk worked on the last completed write, without its time in the queue.
  base::Duration last_write() const { return last_write_; }
  // A write has taken so long that the node can't count on its disk.
  bool is_stalled(base::Instant now) const;
  bool is_dead(base::Instant now) const { return now - oldest().value_or(now) > kLongestWrite; }
  base::Instant stalls_at() const;  // if no write ends before; kNever: none is under way
  // The disk stalls, and that is more than a hiccup.
  bool hangs(base::Instant now) const { return is_stalled(now) && now >= hangs_at(); }
  base::Instant hangs_at() const;
  // L4: the whole process was paused between these moments, so the writer may not have run, or its
  // response may still be unread. That time doesn't count against the disk.
  void exclude_pause(base::Instant since, base::Instant now);
  size_t held() const { return held_.size(); }
  base::WriteId first_held() const { return held_.empty() ? base::WriteId{} : held_.front().after; }

 private:
  struct Sealed {
    base::WriteId id;
    base::Instant at;
    DurableFacts facts;  // true once it is durable
    uint64_t added_bytes;
  };
  struct Held {
    base::WriteId after;
    Outgoing out;
  };

  base::Duration stall_timeout_;
  std::optional<base::LogWrite> open_;
  std::deque<Sealed> sealed_;  // by id, all above durable_
  std::deque<Held> held_;      // by `after`, all above durable_
  base::Instant written_at_;
  base::Duration last_write_;
  base::Instant slow_since_;  // since then, no write was quick and the disk was hardly idle
  base::WriteId last_;
  base::WriteId durable_;                         // <= last_
  uint64_t added_bytes_ = 0, durable_bytes_ = 0;  // of rows, since the start
  DurableFacts durable_facts_;
  DurableFacts facts_;  // with everything sealed
};

}  // namespace holdfast::paxos

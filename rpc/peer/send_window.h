// SendWindow: limits the bytes in flight to a peer.
//
// A heartbeat can't overtake data in kernel or router buffers, which can hold many seconds' worth
// on a slow link. So the sender puts marks in its stream, the peer acknowledges each with a
// receipt, and the window is twice what the link carried in the last round trip. On a fast link it
// doubles with each round trip. On a slow one it stays at about two round trips' worth of bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "lockcore/base/time.h"
#include "rpc/limits.h"

namespace holdfast::rpc {

class SendWindow {
 public:
  // Discards receipts that are older than a round trip. Call it before room() and step().
  void advance(base::Instant now);
  size_t room() const;
  size_t step() const;  // bytes between two marks

  void on_sent(size_t bytes) { sent_ += bytes; }
  bool wants_mark(base::Instant now) const;
  uint64_t mark(base::Instant now);
  void on_receipt(uint64_t mark, base::Instant now);
  // Whether a receipt is long overdue. TCP itself takes seconds to notice a dead connection.
  bool is_silent(base::Instant now) const;

 private:
  struct Mark {
    uint64_t sent;
    base::Instant at;
    bool is_unhindered;  // little data was in flight ahead of this mark
  };
  struct Receipt {
    size_t bytes;
    base::Instant at;
  };
  size_t size() const;

  uint64_t sent_ = 0, marked_ = 0, arrived_ = 0;  // bytes since the connection began
  base::Instant next_mark_at_, last_receipt_at_;
  std::deque<Mark> marks_;  // not yet acknowledged
  std::deque<Receipt> recent_;
  size_t recent_bytes_ = 0;
  base::Duration round_trip_;
  bool measures_anew_ = false;  // keep the minimum window until the round trip is remeasured
};

}  // namespace holdfast::rpc

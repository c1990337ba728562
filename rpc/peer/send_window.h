// SendWindow: how many bytes may be on their way to a peer.
//
// A heartbeat can't pass the bytes in the kernel or in a router, and those hold megabytes: many
// seconds of a thin link. So the sender marks its stream, the peer returns each mark as a receipt,
// and the window is twice what the link carried in the last round trip. On a wide link it doubles
// with each round trip. On a thin one it stays at about two round trips of bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "lockcore/base/time.h"
#include "rpc/limits.h"

namespace holdfast::rpc {

class SendWindow {
 public:
  // Forgets the receipts that are older than a round trip. Call it before the next two.
  void advance(base::Instant now);
  size_t room() const;
  size_t step() const;  // bytes between two marks

  void on_sent(size_t bytes) { sent_ += bytes; }
  bool wants_mark(base::Instant now) const;
  uint64_t mark(base::Instant now);
  void on_receipt(uint64_t mark, base::Instant now);
  // A receipt is long overdue. TCP takes seconds to end a connection whose packets vanish.
  bool is_silent(base::Instant now) const;

 private:
  struct Mark {
    uint64_t sent;
    base::Instant at;
    bool is_unhindered;  // little was ahead of it
  };
  struct Receipt {
    size_t bytes;
    base::Instant at;
  };
  size_t size() const;

  uint64_t sent_ = 0, marked_ = 0, arrived_ = 0;  // bytes since the connection began
  base::Instant next_mark_at_, last_receipt_at_;
  std::deque<Mark> marks_;  // without a receipt
  std::deque<Receipt> recent_;
  size_t recent_bytes_ = 0;
  base::Duration round_trip_;
  bool measures_anew_ = false;  // the window is at its least until the round trip is known again
};

}  // namespace holdfast::rpc

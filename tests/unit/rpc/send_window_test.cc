// SendWindow on a modelled link: it fills a wide one, and keeps the queue of a thin one short.
#include "rpc/peer/send_window.h"

#include <doctest/doctest.h>

#include <algorithm>

namespace holdfast::rpc {
namespace {

using base::Duration;

// A sender that always has more to send.
struct ModelledLink {
  struct Seen {
    int64_t bytes_per_ms = 0;
    int64_t longest_queue_ms = 0;
  };
  Seen run(int64_t bytes_per_ms, int64_t round_trip_ms, int64_t for_ms) {
    Seen seen;
    for (int64_t ms = 0; ms < for_ms; ++ms) {
      now = now + Duration::from_ms(1);
      for (; !receipts.empty() && receipts.front().first <= now; receipts.pop_front()) {
        window.on_receipt(receipts.front().second, now);
      }
      window.advance(now);
      while (window.room() > 0) {
        const auto bytes = static_cast<int64_t>(window.step());
        window.on_sent(window.step());
        seen.bytes_per_ms += bytes;
        free_at = std::max(free_at, now) + Duration::from_ms(bytes) / bytes_per_ms;
        receipts.emplace_back(free_at + Duration::from_ms(round_trip_ms), window.mark(now));
      }
      seen.longest_queue_ms = std::max(seen.longest_queue_ms, (free_at - now).ms_floor());
    }
    seen.bytes_per_ms /= for_ms;
    return seen;
  }

  SendWindow window;
  base::Instant now, free_at;
  std::deque<std::pair<base::Instant, uint64_t>> receipts;
};

}  // namespace

TEST_CASE("send window: a link is used, and its queue stays short, also after it has changed") {
  ModelledLink link;
  using Shape = std::pair<int64_t, int64_t>;  // bytes a millisecond, and the round trip
  for (const Shape& shape : {Shape{125, 1},
                             {100'000, 1},
                             {1250, 1000},
                             {12'500, 50},
                             {125, 1},
                             {100'000, 1},
                             {12'500, 70}}) {
    CAPTURE(shape.first);
    link.run(shape.first, shape.second, 20'000);
    const auto seen = link.run(shape.first, shape.second, 20'000);
    CHECK(seen.bytes_per_ms > shape.first * 8 / 10);
    CHECK(seen.longest_queue_ms < 500 + 2 * shape.second);
    CHECK_FALSE(link.window.is_silent(link.now));
  }
  CHECK(link.window.is_silent(link.now + Duration::from_ms(2'000)));
}

TEST_CASE("send window: a receipt for a mark that was never sent makes no room") {
  SendWindow window;
  window.on_sent(kMinPeerWindowBytes);
  const uint64_t mark = window.mark({});
  window.on_receipt(mark + 1, {});
  CHECK(window.room() == 0);
  window.on_receipt(mark, {});
  CHECK(window.room() > kMinPeerWindowBytes);
}

}  // namespace holdfast::rpc

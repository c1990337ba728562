#include "lockcore/paxos/watch/wall_clocks.h"

#include <fmt/format.h>

#include <cstdlib>
#include <utility>

#include "lockcore/paxos/well_formed.h"

namespace holdfast::paxos {

namespace {

constexpr int64_t kDifferMs = 1'000;
constexpr int64_t kAgreeMs = 500;  // hysteresis, so a clock that is one second off doesn't flap

// "node 2's is 3600.0 s ahead"
std::string difference_text(base::NodeId peer, int64_t ahead_ms) {
  return fmt::format("node {}'s is {:.1f} s {}", peer.value,
                     static_cast<double>(std::abs(ahead_ms)) / 1000,
                     ahead_ms > 0 ? "ahead" : "behind");
}

}  // namespace

void WallClocks::set_own(uint64_t unix_ms, base::Instant now) {
  unix_offset_ = base::Duration::from_ms(static_cast<int64_t>(unix_ms)) - (now - base::Instant{});
}

uint64_t WallClocks::own_ms(base::Instant now) const {
  if (unix_offset_.ns == 0) return 0;
  return static_cast<uint64_t>(base::Duration{now.ns + unix_offset_.ns}.ms_floor());
}

void WallClocks::on_reply(base::NodeId from, const ClockReply& message, base::Instant now) {
  if (message.wall_ms == 0 || message.wall_ms > kMaxCounter || unix_offset_.ns == 0) return;
  const auto least = static_cast<int64_t>(message.wall_ms - own_ms(now));
  const auto most = static_cast<int64_t>(message.wall_ms - own_ms(message.asked));
  if (least > kDifferMs || most < -kDifferMs) {
    peers_[from].ahead_ms = least > 0 ? least : most;
  } else if (least > -kAgreeMs && most < kAgreeMs) {
    peers_[from].ahead_ms = 0;
  }
}

void WallClocks::report(const Membership& members, Effects& fx) {
  trouble_.clear();
  for (const Peer& peer : members.peers()) {
    Difference& difference = peers_[peer.id];
    if (!peer.connected) difference.ahead_ms = 0;
    const bool differs = difference.ahead_ms != 0;
    const bool is_news = std::exchange(difference.is_reported, differs) != differs;
    if (differs) {
      const std::string text = difference_text(peer.id, difference.ahead_ms);
      trouble_ += trouble_.empty() ? text : ", " + text;
      if (!is_news) continue;
      fx.warn(
          fmt::format("wall clocks differ: compared with this node's, {}. Timestamps in the "
                      "history come from the leader's clock",
                      text));
    } else if (is_news && peer.connected) {
      fx.info(fmt::format("node {}'s wall clock agrees with this node's again", peer.id.value));
    }
  }
}

}  // namespace holdfast::paxos

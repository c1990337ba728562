#include "lockcore/paxos/members/slow_link.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::paxos {

bool AwaitedReply::is_lost(const Peer* from, base::Instant now, Effects& fx) {
  if (now < check_at_) return false;
  if (is_overtaken_ || from == nullptr || !from->connected) return true;
  if (HF_MUTANT(repeats_on_living_link)) return true;
  // Once the peer has replied to a later ClockQuery, the awaited reply is probably lost. Still wait
  // one more heartbeat interval, because that reply may be waiting for the peer's disk.
  is_overtaken_ = from->echoed >= due_;
  check_at_ = now + heartbeat_;
  if (!is_overtaken_) fx.send(from->id, ClockQuery{now});
  return false;
}

void AwaitedReply::on_overtaken(base::Instant now) {
  is_overtaken_ = true;
  check_at_ = std::min(check_at_, now + heartbeat_);
}

}  // namespace holdfast::paxos

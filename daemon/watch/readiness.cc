#include "daemon/watch/readiness.h"

#include <fmt/format.h>

#include "daemon/watch/sd_notify.h"

namespace holdfast::daemon {
namespace {

constexpr const char* kServing = "serving";

std::string service_status(const node::Node& node, const Listeners& listeners) {
  const paxos::Replica& replica = node.replica();
  if (!listeners.missing().empty()) return "waiting to listen on " + listeners.missing();
  if (replica.founding() != base::FoundingState::kFounded) {
    return "in no cell yet: waiting for " + replica.waiting_for();
  }
  if (node.active() || (replica.role() == paxos::Role::kFollower && replica.leader()))
    return kServing;
  std::string away;
  for (const paxos::Replica::PeerView& peer : replica.peers()) {
    const base::Member* member = replica.config().find(peer.node);
    if (peer.connected || member == nullptr || !member->voter) continue;
    away +=
        fmt::format("{}node {} ({})", away.empty() ? "" : ", ", peer.node.value, member->address);
  }
  return "no leader: waiting for " + (away.empty() ? "an election" : away);
}

}  // namespace

kj::Promise<void> report_readiness(kj::Timer& timer, const node::Node& node,
                                   const Listeners& listeners, const std::string& told) {
  const std::string status = service_status(node, listeners);
  const bool serves = status == kServing;
  if (status != told) {
    notify_service_manager("STATUS=" + status);
    if (serves) notify_service_manager("READY=1");
  }
  return timer.afterDelay((serves ? 1'000 : 20) * kj::MILLISECONDS).then([&, status] {
    return report_readiness(timer, node, listeners, status);
  });
}

}  // namespace holdfast::daemon

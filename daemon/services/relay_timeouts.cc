#include "daemon/services/relay_timeouts.h"

#include <kj/async.h>

#include <algorithm>
#include <set>

#include "daemon/gate/gate.h"
#include "daemon/services/node_access.h"
#include "rpc/limits.h"
#include "rpc/net/socket.h"

namespace holdfast::daemon {

// The sockets to one member, which all have the same timeout.
class RelayTimeouts::MemberSockets {
 public:
  MemberSockets(NodeAccess& access, base::NodeId member)
      : access_(access),
        member_(member),
        timeout_ms_(wanted_timeout_ms()),
        updates_(keep_updating().eagerlyEvaluate(nullptr)) {}

  void add(int fd) {
    fds_.insert(fd);
    rpc::set_patience(fd, rpc::kPeerKeepaliveIdleS, rpc::kPeerKeepaliveIntervalS, timeout_ms_);
  }

  void remove(int fd) { fds_.erase(fd); }

 private:
  static constexpr int kUpdateEveryMs = 500;
  static constexpr int kJitterMs = 1'000;
  static constexpr int kMarginMs = rpc::kPeerKeepaliveIdleS * 1'000 + kUpdateEveryMs + kJitterMs;

  int wanted_timeout_ms() const {
    const base::Duration lag = rpc::boottime_now() - access_.node().replica().echoed_by(member_);
    return static_cast<int>(std::clamp<int64_t>(lag.ms_floor() + kMarginMs, rpc::kPeerUserTimeoutMs,
                                                rpc::kClientUserTimeoutMs));
  }

  void update() {
    const int wanted_ms = wanted_timeout_ms();
    if (wanted_ms == timeout_ms_) return;
    timeout_ms_ = wanted_ms;
    for (const int fd : fds_) rpc::set_user_timeout(fd, timeout_ms_);
  }

  kj::Promise<void> keep_updating() {
    auto due = access_.gate()->timer().afterDelay(kUpdateEveryMs * kj::MILLISECONDS);
    return due.then([this, alive = access_.alive()]() -> kj::Promise<void> {
      if (!*alive) return kj::READY_NOW;
      update();
      return keep_updating();
    });
  }

  NodeAccess& access_;
  const base::NodeId member_;
  std::set<int> fds_;
  int timeout_ms_;
  kj::Promise<void> updates_;
};

std::shared_ptr<void> RelayTimeouts::manage(NodeAccess& access, base::NodeId member, int fd) {
  std::shared_ptr<MemberSockets> sockets = members_[member].lock();
  if (sockets == nullptr) {
    sockets = std::make_shared<MemberSockets>(access, member);
    members_[member] = sockets;
  }
  sockets->add(fd);
  return {sockets.get(), [sockets, fd](void*) { sockets->remove(fd); }};
}

}  // namespace holdfast::daemon

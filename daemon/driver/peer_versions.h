// Finds out which release each peer runs, so that one that is too old can be refused.
//
// A hello names its sender's release only since 0.10.0. Any other peer is admitted, and is then
// asked for its status. That needs a second connection: a node that is at its connection limit
// closes one on which a client's call arrives, and that must not cost the peer link.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/config.h"
#include "lockcore/paxos/message.h"

namespace holdfast::daemon {

class Gate;

// Whether this version is known to precede kOldestPeerRelease. An empty version is unknown.
bool is_too_old(const std::string& version);

class PeerVersions {
 public:
  // `on_too_old` must close the links with that peer.
  PeerVersions(Gate& gate, std::function<void(base::NodeId)> on_too_old)
      : gate_(gate), on_too_old_(std::move(on_too_old)) {}

  // The version of the process that sent this hello. Empty: unknown.
  std::string of(const paxos::Hello& peer) const;
  // The version of this member's last admitted process. Empty: unknown.
  std::string of(base::NodeId member) const;

  void on_admitted(const paxos::Hello& peer);
  void on_lost(base::NodeId member);
  void keep_only(const std::vector<base::NodeId>& members);

 private:
  struct Process {
    uint64_t nonce = 0;
    std::string version;
    kj::Maybe<kj::Promise<void>> asking;
  };
  kj::Promise<void> ask_until_known(base::NodeId member, kj::Duration pause);
  kj::Promise<std::string> ask(base::NodeId member);

  Gate& gate_;
  const std::function<void(base::NodeId)> on_too_old_;
  std::map<base::NodeId, Process> processes_;
};

}  // namespace holdfast::daemon

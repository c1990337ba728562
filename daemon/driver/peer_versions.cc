#include "daemon/driver/peer_versions.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "daemon/gate/gate.h"
#include "daemon/services/facts.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"

namespace holdfast::daemon {
namespace {

constexpr auto kVersionTimeout = 10 * kj::SECONDS;
constexpr auto kFirstVersionPause = 100 * kj::MILLISECONDS;
constexpr auto kLongestVersionPause = 30 * kj::SECONDS;
constexpr size_t kMaxVersionBytes = 64;

}  // namespace

bool is_too_old(const std::string& version) {
  return !version.empty() && strverscmp(version.c_str(), kOldestPeerRelease) < 0;
}

std::string PeerVersions::of(const paxos::Hello& peer) const {
  const auto known = processes_.find(peer.node);
  const bool is_known = known != processes_.end() && known->second.nonce == peer.process_nonce;
  return is_known ? known->second.version : peer.version;
}

std::string PeerVersions::of(base::NodeId member) const {
  const auto known = processes_.find(member);
  return known != processes_.end() ? known->second.version : "";
}

void PeerVersions::on_admitted(const paxos::Hello& peer) {
  Process& process = processes_[peer.node];
  if (process.nonce != peer.process_nonce) process = {peer.process_nonce, peer.version, nullptr};
  if (!process.version.empty() || process.asking != nullptr) return;
  process.asking = kj::evalLater([this, member = peer.node] {
                     return ask_until_known(member, kFirstVersionPause);
                   }).eagerlyEvaluate(nullptr);
}

void PeerVersions::on_lost(base::NodeId member) {
  if (of(member).empty()) processes_.erase(member);
}

void PeerVersions::keep_only(const std::vector<base::NodeId>& members) {
  std::erase_if(processes_,
                [&](const auto& known) { return std::ranges::count(members, known.first) == 0; });
}

kj::Promise<void> PeerVersions::ask_until_known(base::NodeId member, kj::Duration pause) {
  return gate_.timer()
      .timeoutAfter(kVersionTimeout, kj::evalNow([&] { return ask(member); }))
      .catch_([](kj::Exception&&) { return std::string(); })
      .then([this, member, pause](const std::string& version) -> kj::Promise<void> {
        if (version.empty()) {
          return gate_.timer().afterDelay(pause).then([this, member, pause] {
            return ask_until_known(member, kj::min(pause * 2, kLongestVersionPause));
          });
        }
        processes_.at(member).version = version;
        if (is_too_old(version)) on_too_old_(member);
        return kj::READY_NOW;
      });
}

// Returns "" if the member can't be reached yet, or if another node now has its address.
kj::Promise<std::string> PeerVersions::ask(base::NodeId member) {
  auto dialled = gate_.dial_member(member);
  if (!dialled) return std::string();
  return dialled->then([member](kj::Own<rpc::BufferedStream> stream) {
    auto client = kj::heap<rpc::Client>(kj::mv(stream));
    auto enter = client->bootstrap().castAs<wire::Holdfast>().enterRequest();
    enter.setProtocol(wire::PROTOCOL_VERSION);
    enter.setLibrary("holdfastd " HOLDFAST_VERSION);
    auto response = enter.send().getCell().statusRequest().send();
    return response
        .then([member](capnp::Response<wire::Cell::StatusResults>&& results) {
          const auto status = results.getStatus();
          const std::string version =
              status.getId() == member.value ? status.getVersion().cStr() : "";
          return version.substr(0, kMaxVersionBytes);
        })
        .attach(kj::mv(client));
  });
}

}  // namespace holdfast::daemon

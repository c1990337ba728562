// The connection of a caller that uses a node's services without a network.
#pragma once

#include <string>

#include "rpc/net/connection.h"

namespace holdfast::daemon {

class NoConnection final : public rpc::ConnectionHandle {
 public:
  NoConnection(bool for_peers_only, const rpc::Proof& proof) : for_peers_only_(for_peers_only) {
    proof_ = proof;
  }
  const std::string& peer() const override { return name_; }
  bool open() const override { return true; }
  size_t queued_bytes() const override { return 0; }
  size_t partial_bytes() const override { return 0; }
  bool for_peers_only() const override { return for_peers_only_; }
  void admit_peer(rpc::MessageNetwork::OnTold) override {}
  void close(const std::string&) override {}

 private:
  std::string name_ = "a test";
  const bool for_peers_only_;
};

}  // namespace holdfast::daemon

// The surroundings of one part of a replica: node 1 of three voters, with links to the other two.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "lockcore/paxos/effects.h"
#include "lockcore/paxos/members/membership.h"
#include "lockcore/paxos/options.h"

namespace holdfast::paxos::test {

constexpr base::NodeId kNode1{1}, kNode2{2}, kNode3{3};

inline base::Entry chosen_entry(uint64_t slot) {
  return {{slot}, {1, kNode2}, base::EntryKind::kCommands, std::make_shared<std::string>("value")};
}

struct PartBench {
  PartBench() {
    for (Peer& peer : members.peers()) peer.connected = true;
  }

  static base::RecoveredLog founded() {
    base::RecoveredLog log;
    log.config = {{7}, {1}, {{kNode1, {11}, "a:1"}, {kNode2, {12}, "b:1"}, {kNode3, {13}, "c:1"}}};
    return log;
  }
  void pass(int64_t ms) { now = now + base::Duration::from_ms(ms); }
  // Both peers have just answered this node as their leader.
  void hear_all() {
    for (Peer& peer : members.peers()) peer.heard_at = now;
  }
  // Removes the messages from `fx`, and returns those of one kind.
  template <class M>
  std::vector<M> take() {
    std::vector<M> found;
    for (const Outgoing& out : fx.messages) {
      if (const M* message = std::get_if<M>(&out.message)) found.push_back(*message);
    }
    fx.messages.clear();
    return found;
  }

  Options options{.self = kNode1};
  Membership members{options, founded(), {}, {}};
  base::Instant now = base::Instant{} + base::Duration::from_ms(1'000);
  Effects fx;
};

}  // namespace holdfast::paxos::test

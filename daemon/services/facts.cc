#include "daemon/services/facts.h"

#include <algorithm>

#include "daemon/gate/gate.h"
#include "daemon/services/node_access.h"
#include "daemon/system/wall_clock.h"
#include "rpc/loop/boottime.h"

namespace holdfast::daemon {
namespace {

std::vector<LinkFacts> link_facts(const NodeAccess& access) {
  const paxos::Replica& replica = access.node().replica();
  std::vector<LinkFacts> links;
  for (const paxos::Replica::PeerView& peer : replica.peers()) {
    const base::Member* member = replica.config().find(peer.node);
    if (member == nullptr) continue;
    links.push_back({.member = *member, .view = peer, .why_away = access.why_away(peer.node)});
  }
  return links;
}

}  // namespace

bool is_joining(NodeAccess& access) {
  const node::Node& node = access.node();
  const base::NodeId id = node.replica().hello().node;
  const base::Member* self = node.replica().config().find(id);
  return self != nullptr && !self->voter && node.table().config().find(id) == nullptr;
}

Facts gather_facts(NodeAccess& access) {
  const base::Instant now = rpc::boottime_now();
  const node::Node& node = access.node();
  const paxos::Replica& replica = node.replica();
  const paxos::Hello hello = replica.hello();
  Facts facts;
  facts.self = hello.node;
  facts.address = hello.address;
  facts.config = replica.config();
  facts.level = hello.level;
  facts.election = hello.election;
  facts.wall_ms = static_cast<int64_t>(wall_clock_ms());
  facts.is_founded = replica.founding() == base::FoundingState::kFounded;
  facts.waiting_for = replica.waiting_for();
  facts.is_joining = is_joining(access);
  facts.has_leader = replica.role() == paxos::Role::kLeader ? node.active() : !!replica.leader();
  if (node.active()) facts.leads_in = replica.ballot();
  facts.applied = node.table().meta().applied;
  facts.chosen = std::max(replica.chosen_anywhere(), facts.applied);
  facts.snapshot = replica.snapshot_progress();
  facts.mends_through = replica.mending();
  facts.links = link_facts(access);
  facts.restore_wait_left_ms = node.restore_wait_left_ms(now);
  facts.counts = node.table().counts();
  facts.disk.is_stalled = replica.disk_stalled(now);
  facts.disk.writing_for = now - replica.writing_since().value_or(now);
  const Verification verification = access.verification();
  facts.disk.damage = verification.damage;
  facts.disk.state_is_damaged = verification.state_is_damaged;
  facts.disk.damaged = verification.damaged;
  facts.clock = replica.clock();
  facts.timer_trouble = replica.timer_trouble();
  if (Gate* gate = access.gate()) facts.tls = gate->facts();
  access.add_facts(facts, now);
  return facts;
}

Facts public_facts(Facts facts) {
  facts.disk.space.free = facts.disk.space.size = 0;
  if (!facts.disk.damage.empty()) facts.disk.damage = "see its log";
  facts.tls.plain_hosts.clear();
  return facts;
}

}  // namespace holdfast::daemon

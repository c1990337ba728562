#include "lockcore/paxos/slow_link.h"

#include <algorithm>

#include "lockcore/base/mutant.h"
#include "lockcore/paxos/acceptor.h"
#include "lockcore/paxos/election.h"

namespace holdfast::paxos::slow_link {

namespace {

// A full link delivers in bursts, and stands still while TCP repeats a lost packet.
base::Instant end_of_patience(const ReplicaState& s) {
  return s.now + s.options.election * base::kSlowLinkElections;
}

}  // namespace

bool is_lost(ReplicaState& s, Awaited& answer, base::NodeId from, Effects& fx) {
  if (s.now < answer.look_at) return false;
  Peer* peer = s.find_peer(from);
  if (answer.is_overtaken || peer == nullptr || !peer->connected) return true;
  if (HF_MUTANT(repeats_on_living_link)) return true;
  // One more heartbeat even then: the answer may have waited for the peer's disk.
  answer.is_overtaken = peer->echoed >= answer.due;
  answer.look_at = s.now + s.options.heartbeat;
  if (!answer.is_overtaken) s.send(from, ClockQuery{s.now}, fx);
  return false;
}

void on_clock_reply(const ReplicaState& s, Peer& from, const ClockReply& message) {
  // A later moment is an answer to this node's former process, before a reboot.
  if (message.asked <= s.now) from.echoed = std::max(from.echoed, message.asked);
}

void on_receiving(ReplicaState& s, Peer& from, Effects& fx) {
  const base::Instant until = end_of_patience(s);
  if (s.catch_up.source == from.id) s.catch_up.late_at = until;
  if (s.snapshot.source == from.id) s.snapshot.give_up_at = std::max(s.snapshot.give_up_at, until);
  if (s.role == Role::kLeader) return on_follower_busy(s, from);
  if (s.role == Role::kCandidate && s.electorate.is_voter(from.id)) {
    s.election.slow_until = s.election.deadline = until;
  }
  if (s.role != Role::kFollower || s.election.heard_from != from.id) return;
  s.election.slow_until = until;
  election::heard(s, from.id, s.now);
  // The long message may be the first of a candidate that has won.
  HeartbeatReply reply = acceptor::heartbeat_reply(s, s.shown_ballot(), {});
  reply.is_receiving = true;
  s.send(from.id, reply, fx);
}

void on_follower_busy(ReplicaState& s, Peer& follower) {
  if (!s.electorate.is_voter(follower.id)) return;
  follower.busy_at = s.now;
  const auto is_recent = [&s](base::Instant at) {
    return at != base::kNever && s.now - at < s.options.election;
  };
  const auto others = std::ranges::count_if(s.peers, [&](const Peer& peer) {
    return s.electorate.is_voter(peer.id) && (is_recent(peer.heard_at) || is_recent(peer.busy_at));
  });
  if (static_cast<size_t>(others) + 1 < s.electorate.quorum()) return;
  s.election.slow_until = end_of_patience(s);
}

}  // namespace holdfast::paxos::slow_link

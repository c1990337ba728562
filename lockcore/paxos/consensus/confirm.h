// ConfirmRounds: proves to a leader that it had not been replaced when a request arrived (P8). One
// object serves one ballot.
//
// Every Accept and Heartbeat carries a counter, which the follower echoes in its reply. want()
// returns a counter that no message has carried yet, so any echo of it replies to a message that
// was sent after the request arrived. The round is confirmed when a quorum has echoed the counter.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "lockcore/base/time.h"
#include "lockcore/paxos/options.h"
#include "lockcore/paxos/quorum.h"

namespace holdfast::paxos {

class ConfirmRounds {
 public:
  // `self` is the leader's index in the electorate.
  ConfirmRounds(const Options& options, Electorate electorate, size_t self, base::Instant now);

  // Returns the counter for a request that has arrived. The request waits until confirmed() >= it.
  base::Confirm want();
  base::Confirm confirmed() const { return confirmed_; }
  // When confirmed() last increased, or else when the ballot was won.
  base::Instant confirmed_at() const { return confirmed_at_; }

  // Returns the counter to put into a message that is being sent now.
  base::Confirm stamp();
  // Allocates a counter for messages that go to at least a quorum in this turn.
  void start_broadcast();
  base::Confirm last_broadcast() const { return broadcast_; }
  enum class Round {
    kNone,
    kWanted,     // a request is waiting, and no Accept of this turn carried its counter
    kHeartbeat,  // the periodic heartbeat, which goes to all peers
  };
  // Returns which heartbeats to send. Call it at the end of a turn, after sending the Accepts.
  Round start_round(base::Instant now);
  base::Instant next_heartbeat() const { return heartbeat_at_; }

  void on_echo(size_t voter, base::Confirm echoed, base::Instant now);
  // Counts the leader itself toward the quorum for every counter that it has sent. This is valid
  // because a leader steps down before it promises a higher ballot.
  void count_own_echo(base::Instant now);

  void check_invariants() const;

 private:
  base::Duration heartbeat_;
  Electorate electorate_;
  size_t self_;
  // Each of these fields holds the highest counter so far: allocated (drawn_), wanted, and so on.
  base::Confirm drawn_;
  base::Confirm wanted_;     // by a request; <= drawn_
  base::Confirm sent_;       // in any message; <= drawn_
  base::Confirm broadcast_;  // sent to a quorum at once; <= sent_
  base::Confirm in_round_;   // sent for a request in Heartbeats rather than in Accepts
  base::Confirm confirmed_;  // echoed by a quorum; <= sent_
  base::Instant confirmed_at_;
  std::vector<uint64_t> echoed_;  // by voter
  base::Instant heartbeat_at_;
};

}  // namespace holdfast::paxos

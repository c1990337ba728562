// ConfirmRounds: proves to a leader that no higher ballot was promised when a request arrived (P8).
// One object serves one ballot.
//
// Every Accept and Heartbeat carries a counter, and the follower's answer echoes it. want() draws a
// counter that no message has carried yet. So an echo of it answers a message that was sent after
// want(), and thus after the request. The round is confirmed when a quorum has echoed the counter.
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

  // The counter that a request must wait for. Compare it with confirmed().
  base::Confirm want();
  base::Confirm confirmed() const { return confirmed_; }
  // When confirmed() last rose, or when the ballot was won.
  base::Instant confirmed_at() const { return confirmed_at_; }

  // The counter for a message that is sent now.
  base::Confirm stamp();
  // Draws a counter for messages that go to a quorum at least, in this turn.
  void start_broadcast();
  base::Confirm last_broadcast() const { return broadcast_; }
  enum class Round {
    kNone,
    kWanted,     // a request waits, and no Accept of this turn carried its counter
    kHeartbeat,  // the regular one, which goes to all peers
  };
  // Call this at the end of a turn, after the Accepts. Says which heartbeats to send.
  Round start_round(base::Instant now);
  base::Instant next_heartbeat() const { return heartbeat_at_; }

  void on_echo(size_t voter, base::Confirm echoed, base::Instant now);
  // The leader echoes its own counters: it steps down before it promises a higher ballot.
  void count_own_echo(base::Instant now);

  void check_invariants() const;

 private:
  base::Duration heartbeat_;
  Electorate electorate_;
  size_t self_;
  // Each is the newest counter of its kind.
  base::Confirm drawn_;
  base::Confirm wanted_;     // by a request; <= drawn_
  base::Confirm sent_;       // in any message; <= drawn_
  base::Confirm broadcast_;  // sent to a quorum at once; <= sent_
  base::Confirm in_round_;   // sent for a request in heartbeats, not with accepts
  base::Confirm confirmed_;  // echoed by a quorum; <= sent_
  base::Instant confirmed_at_;
  std::vector<uint64_t> echoed_;  // by voter
  base::Instant heartbeat_at_;
};

}  // namespace holdfast::paxos

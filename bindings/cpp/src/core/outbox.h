// Outbox: the ops that wait to be sent, in order, and how many are in flight.
//
// A mutation needs the client's id, and room for its answer at the cell. While room is short it
// waits here, so that the cell doesn't refuse a program for having many calls under way.
#pragma once

#include <deque>
#include <utility>

#include "bindings/cpp/src/core/calls.h"
#include "bindings/cpp/src/core/lifeline.h"
#include "bindings/cpp/src/core/numbers.h"
#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// Mutations in flight at once, queued acquires not counted; those that give something back are
// counted apart.
constexpr size_t kMaxUnderWay = 512;
// With so many bytes of commands in flight, writes wait here. A node stops reading a connection
// that is far ahead of its disk, and a write that runs out of time here costs the link nothing.
constexpr size_t kMaxBytesUnderWay = 2 * base::kMaxBytesInFlight;
// The client can't tell a wait that is queued at the cell from one that is about to be granted.
// If no answer makes room for this long, further waits are sent, and the cell refuses them.
constexpr base::Duration kRoomPatience = base::Duration::from_ms(1000);
// Between attempts after a refusal that may pass.
constexpr base::Duration kRefusedPause = base::Duration::from_ms(100);

class Outbox {
 public:
  Outbox(Calls& calls, Numbers& numbers, Router& router, Lifeline& lifeline)
      : calls_(calls), numbers_(numbers), router_(router), lifeline_(lifeline) {}

  void submit(Op& op);
  void resubmit(Op& op);         // ahead of those that were made after it
  void resubmit_as_new(Op& op);  // the same, if the cell has no record of its number
  void pause(Op& op, base::Instant now) { calls_.set_resend(op, now + kRefusedPause); }
  void withdraw(Op& op);  // if it is queued

  void send_to_anybody(base::Instant now, Effects& fx);
  void send_renewals(base::Instant now, Effects& fx);
  // True: the last ops went over another connection; to another node.
  bool turn_to(ConnectionId leader) { return std::exchange(leader_, leader) != leader; }
  bool turn_to_node(uint64_t id) { return std::exchange(leader_node_, id) != id; }
  void send_to_leader(base::Instant now, Effects& fx);
  // Sends at once. The leader's silence is noticed within `patience`.
  void transmit(Op& op, ConnectionId connection, base::Duration patience, base::Instant now,
                Effects& fx);
  void land(Op& op);                 // its response has come
  void recall(Op& op, Effects& fx);  // nobody waits for its response, if it is in flight

  bool has_mutations() const { return queued_mutations_ > 0; }
  bool needs_leader() const { return queued_ > 0 || ordinary_ > 0 || waiting_ > 0; }
  Router::Load load() const { return {ordinary_ > 0, waiting_ > 0}; }
  bool has_reads_in_flight() const { return reads_ > 0; }
  size_t bytes_in_flight() const { return bytes_; }
  bool holds_back_waits() const { return send_anyway_at_ != base::kNever; }
  base::Instant next_timer() const { return send_anyway_at_; }  // while there is a leader

  void check_invariants() const;

 private:
  using Queue = std::deque<CallId>;  // oldest first; entries of ops that have left it are skipped

  Queue& enqueue(Op& op);
  void send(Queue& queue, ConnectionId connection, base::Instant now, Effects& fx);
  bool name_lease_by_open(Op& acquire, base::Instant now);
  bool may_send(const Op& op, base::Instant now);
  void size_page(Op& watch);

  Calls& calls_;
  Numbers& numbers_;
  Router& router_;
  Lifeline& lifeline_;

  // Ops that may free a lock don't wait behind those that take one, nor reads behind either.
  Queue taking_;
  Queue changing_;  // all other mutations
  Queue reading_;
  Queue renewing_;
  Queue for_anybody_;  // they need no leader
  size_t queued_ = 0;
  size_t queued_mutations_ = 0;
  base::Instant full_since_ = base::kNever;  // a wait has found no room, and there was none since
  base::Instant send_anyway_at_ = base::kNever;

  ConnectionId leader_ = 0;
  uint64_t leader_node_ = 0;
  // In flight to a leader.
  size_t waiting_ = 0;      // their answers may take for ever
  size_t ordinary_ = 0;     // all others; of these:
  size_t giving_ = 0;       // mutations that give something back
  size_t using_ = 0;        // the other mutations
  size_t bytes_ = 0;        // of both
  size_t burst_bytes_ = 0;  // of all commands since the last answer, queued acquires too
  size_t reads_ = 0;        // in flight to any node: their answers may be large
  size_t watches_ = 0;      // those of them that have a PageSizer
  CallId held_write_ = 0;   // the first that waits for kMaxBytesUnderWay; 0: none
  uint64_t last_request_ = 0;
};

}  // namespace holdfast::client

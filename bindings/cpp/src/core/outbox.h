// Outbox: queues the ops that are waiting to be sent, and counts those in flight.
//
// A mutation needs a client ID, and space at the cell to store its response. It waits here until
// there is space, so that the cell doesn't reject a program for making many concurrent calls.
#pragma once

#include <deque>
#include <utility>

#include "bindings/cpp/src/core/calls.h"
#include "bindings/cpp/src/core/lifeline.h"
#include "bindings/cpp/src/core/numbers.h"
#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// The limit on mutations in flight, excluding blocking acquires. Mutations that free resources
// (Op::gives_back) have a separate limit of the same size.
constexpr size_t kMaxUnderWay = 512;
// Writes stay queued while this many bytes of commands are in flight. Sending more wouldn't help,
// as a node stops reading when its disk lags, and would waste bandwidth on writes that time out.
constexpr size_t kMaxBytesUnderWay = 2 * base::kMaxBytesInFlight;
// How long new blocking acquires are held back while the cell has no space for their responses. The
// client can't tell whether its earlier acquires are about to be granted, which would free space.
// After this time it sends the new ones anyway, and the cell rejects them.
constexpr base::Duration kRoomPatience = base::Duration::from_ms(1000);
// The delay before a retry after a transient rejection.
constexpr base::Duration kRefusedPause = base::Duration::from_ms(100);

class Outbox {
 public:
  Outbox(Calls& calls, Numbers& numbers, Router& router, Lifeline& lifeline)
      : calls_(calls), numbers_(numbers), router_(router), lifeline_(lifeline) {}

  void submit(Op& op);
  void resubmit(Op& op);         // queues the op ahead of all newer ops
  void resubmit_as_new(Op& op);  // resubmits with a new number, if the old one is unknown
  void pause(Op& op, base::Instant now) { calls_.set_resend(op, now + kRefusedPause); }
  void withdraw(Op& op);  // removes the op from its queue, if it is in one

  void send_to_anybody(base::Instant now, Effects& fx);
  void send_renewals(base::Instant now, Effects& fx);
  // These record the leader's connection and node ID, and return true if it has changed.
  bool turn_to(ConnectionId leader) { return std::exchange(leader_, leader) != leader; }
  bool turn_to_node(uint64_t id) { return std::exchange(leader_node_, id) != id; }
  void send_to_leader(base::Instant now, Effects& fx);
  // Sends the op immediately. The router checks on the leader if it is silent for `patience`.
  void transmit(Op& op, ConnectionId connection, base::Duration patience, base::Instant now,
                Effects& fx);
  void land(Op& op);                 // marks the op as no longer in flight
  void recall(Op& op, Effects& fx);  // abandons the op's request, if it is in flight

  bool has_mutations() const { return queued_mutations_ > 0; }
  bool needs_leader() const { return queued_ > 0 || ordinary_ > 0 || waiting_ > 0; }
  Router::Load load() const { return {ordinary_ > 0, waiting_ > 0}; }
  bool has_reads_in_flight() const { return reads_ > 0; }
  size_t bytes_in_flight() const { return bytes_; }
  bool holds_back_waits() const { return send_anyway_at_ != base::kNever; }
  base::Instant next_timer() const { return send_anyway_at_; }  // only if there is a leader

  void check_invariants() const;

 private:
  using Queue = std::deque<CallId>;  // oldest first; withdrawn ops are skipped

  Queue& enqueue(Op& op);
  void send(Queue& queue, ConnectionId connection, base::Instant now, Effects& fx);
  bool name_lease_by_open(Op& acquire, base::Instant now);
  bool may_send(const Op& op, base::Instant now);
  void size_page(Op& watch);

  Calls& calls_;
  Numbers& numbers_;
  Router& router_;
  Lifeline& lifeline_;

  // Separate queues, so that a release never waits behind an acquire, nor a read behind either.
  Queue taking_;
  Queue changing_;  // all other mutations
  Queue reading_;
  Queue renewing_;
  Queue for_anybody_;  // reads that any node can serve
  size_t queued_ = 0;
  size_t queued_mutations_ = 0;
  base::Instant full_since_ = base::kNever;  // since when a blocking op has lacked space
  base::Instant send_anyway_at_ = base::kNever;

  ConnectionId leader_ = 0;
  uint64_t leader_node_ = 0;
  // Counts of the ops in flight to a leader.
  size_t waiting_ = 0;      // blocking ops, which may wait indefinitely
  size_t ordinary_ = 0;     // all other ops
  size_t giving_ = 0;       // ordinary mutations that free resources
  size_t using_ = 0;        // all other ordinary mutations
  size_t bytes_ = 0;        // size of the ordinary mutations
  size_t burst_bytes_ = 0;  // size of all commands sent since the last response
  size_t reads_ = 0;        // ops in flight to any node that may get large responses
  size_t watches_ = 0;      // the reads that have a PageSizer
  CallId held_write_ = 0;   // the first write blocked by kMaxBytesUnderWay; 0: none
  uint64_t last_request_ = 0;
};

}  // namespace holdfast::client

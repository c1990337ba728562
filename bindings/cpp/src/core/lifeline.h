// Lifeline: a second connection to the leader that carries only renewals during large transfers.
//
// A response can be 1 MiB, which at 1 Mbit/s takes longer than a lease can wait. A renewal can't
// overtake it on the same connection, but a second connection gets a share of the link (G11). A
// client without leases, or with only a few small calls, has no lifeline.
//
// Like every connection, the lifeline must report its cell ID before it is used. A lease with
// drop_on_disconnect survives if either connection closes, because the next renewal arrives within
// the grace period. An overdue lifeline stays open beside its replacement (see patience.h).
#pragma once

#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// Pending requests of this total size count as a large transfer: an eighth of a second at 1 Mbit/s.
constexpr size_t kBulkBytes = 16 * 1024;
// The lifeline is closed after this long without a large transfer.
constexpr base::Duration kLifelineLinger = base::Duration::from_ms(30'000);
constexpr base::Duration kMaxLifelineBackoff = base::Duration::from_ms(2000);

class Lifeline {
 public:
  explicit Lifeline(Router& router) : router_(router) {}

  bool is(ConnectionId connection) const { return connection != 0 && connection == connection_; }
  bool is_ready() const { return is_ready_; }
  // The connection for renewals: the lifeline if it's ready, else the presumed leader's. 0: none.
  ConnectionId route() const { return is_ready_ ? connection_ : router_.presumed_leader(); }
  ConnectionId kept() const { return kept_; }
  // Whether the lifeline is ready, but has awaited a response for `patience` plus a round trip.
  bool is_late(base::Duration patience, base::Instant now) const;

  void on_bulk(base::Instant now) { wanted_until_ = now + kLifelineLinger; }
  void on_renewal_sent(ConnectionId connection, base::Duration patience, base::Instant now);
  void on_renewal_answered() { overdue_at_ = base::kNever; }

  // If the kept (overdue) connection responds, on_heard() makes it the lifeline again.
  void on_heard(ConnectionId connection, base::Instant now, Effects& fx);
  void close_kept(ConnectionId connection, Effects& fx);
  // The next five functions are only for events on the lifeline's own connection.
  void on_connected(base::Instant now);  // the core then requests the node's status
  void on_progress(base::Instant now) { patience_.on_heard(now); }
  void on_answer(base::Duration took, base::Instant now);
  void on_status(const StatusResponse& status, base::Instant now, Effects& fx);
  void on_disconnected(base::Instant now);
  void close(base::Instant now, Effects& fx);  // also closes the kept connection

  // Call after each event. `is_renewing`: a renewal is in progress. Returns true if the lifeline
  // has just become overdue and is now the kept connection.
  bool close_if_useless(bool is_renewing, base::Instant now, Effects& fx);
  // `has_reads`: calls that may get large responses are in flight.
  void open_if_needed(bool has_leases, bool has_reads, base::Instant now, Effects& fx);
  base::Instant next_timer() const;

 private:
  void hang_up(base::Instant now, Effects& fx);
  base::Instant redial_at() const;

  Router& router_;
  base::Instant wanted_until_;
  base::Instant overdue_at_ = base::kNever;  // for the oldest pending renewal on any connection

  ConnectionId kept_ = 0;  // an overdue connection that had been ready; 0 while is_ready_
  ConnectionId connection_ = 0;
  uint64_t cell_ = 0;  // cell_ and node_ identify the node that the lifeline must reach
  uint64_t node_ = 0;
  bool is_up_ = false;
  bool is_ready_ = false;
  bool is_balanced_ = false;  // the leader's address led to another node, as a load balancer may
  base::Instant owes_since_ = base::kNever;
  Patience patience_;
  base::Duration backoff_;
  base::Instant retry_at_;
  bool wants_retry_ = false;
};

}  // namespace holdfast::client

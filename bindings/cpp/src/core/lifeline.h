// Lifeline: a second connection to the leader, for renewals alone, while the first carries bulk.
//
// One answer may have 1 MiB, which takes a link of 1 Mbit/s more time than a lease can spare.
// Nothing overtakes it on its own connection, but two connections share the link (G11). A client
// without leases, or with only a few small calls, has no lifeline.
//
// The lifeline shows its cell before it gets a renewal, as every connection does. A lease with
// drop_on_disconnect survives the end of either connection: the next renewal comes within the
// grace. An overdue lifeline is kept beside its successor, as patience.h says.
#pragma once

#include "bindings/cpp/src/core/router.h"

namespace holdfast::client {

// Unanswered requests of this size are bulk: they take a link of 1 Mbit/s an eighth of a second.
constexpr size_t kBulkBytes = 16 * 1024;
// The lifeline is closed when there was no bulk for this long.
constexpr base::Duration kLifelineLinger = base::Duration::from_ms(30'000);
constexpr base::Duration kMaxLifelineBackoff = base::Duration::from_ms(2000);

class Lifeline {
 public:
  explicit Lifeline(Router& router) : router_(router) {}

  bool is(ConnectionId connection) const { return connection != 0 && connection == connection_; }
  bool is_ready() const { return is_ready_; }
  // Where renewals go: here, or else to the leader, even if it is doubted. 0: nowhere.
  ConnectionId route() const { return is_ready_ ? connection_ : router_.presumed_leader(); }
  ConnectionId kept() const { return kept_; }
  // It is ready, and has owed an answer for longer than that.
  bool is_late(base::Duration patience, base::Instant now) const;

  void on_bulk(base::Instant now) { wanted_until_ = now + kLifelineLinger; }
  void on_renewal_sent(ConnectionId connection, base::Duration patience, base::Instant now);
  void on_renewal_answered() { overdue_at_ = base::kNever; }

  // As Router's.
  void on_heard(ConnectionId connection, base::Instant now, Effects& fx);
  void close_kept(ConnectionId connection, Effects& fx);

  // Events of its own connection.
  void on_connected(base::Instant now);  // the core asks for the node's status
  void on_progress(base::Instant now) { patience_.on_heard(now); }
  void on_answer(base::Duration took, base::Instant now);
  void on_status(const StatusResponse& status, base::Instant now, Effects& fx);
  void on_disconnected(base::Instant now);
  void close(base::Instant now, Effects& fx);  // also the kept one

  // After each event. `is_renewing`: a renewal is under way. True: the lifeline is overdue now.
  bool close_if_useless(bool is_renewing, base::Instant now, Effects& fx);
  // `has_reads`: calls are in flight whose answers may be large.
  void open_if_needed(bool has_leases, bool has_reads, base::Instant now, Effects& fx);
  base::Instant next_timer() const;

 private:
  void hang_up(base::Instant now, Effects& fx);
  base::Instant redial_at() const;

  Router& router_;
  base::Instant wanted_until_;
  base::Instant overdue_at_ = base::kNever;  // of the oldest unanswered renewal, on any connection

  ConnectionId kept_ = 0;  // it was ready; 0 while connection_ is
  ConnectionId connection_ = 0;
  uint64_t cell_ = 0;  // and the id of the node that it is meant for
  uint64_t node_ = 0;
  bool is_up_ = false;
  bool is_ready_ = false;
  bool is_balanced_ = false;  // the leader's address has led to another node
  base::Instant owes_since_ = base::kNever;
  Patience patience_;
  base::Duration backoff_;
  base::Instant retry_at_;
  bool wants_retry_ = false;
};

}  // namespace holdfast::client

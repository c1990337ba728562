// Router: which nodes there are, which of them leads, and how to find that out quickly.
//
// docs/internals/library.md describes its parts, the search, and the checks of a node's cell.
//
// The nodes that a client was given may all leave the cell one day, and the last of them goes soon
// after it has handed over. So the client knows the members in time: whoever leads is asked for
// them once it has answered something, and again when a renewal's answer tells of a newer
// membership.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cpp/src/core/cell_choice.h"
#include "bindings/cpp/src/core/leader_monitor.h"
#include "bindings/cpp/src/core/leader_view.h"
#include "bindings/cpp/src/core/probe_schedule.h"
#include "lockcore/base/random.h"
#include "lockcore/base/time.h"

namespace holdfast::client {

constexpr base::Duration kMinRound = base::Duration::from_ms(20);
constexpr base::Duration kMaxRound = base::Duration::from_ms(50);
constexpr base::Duration kMinBackoff = base::Duration::from_ms(20);
constexpr base::Duration kMaxBackoff = base::Duration::from_ms(500);
constexpr base::Duration kMaxBackoffBesideLiving = base::Duration::from_ms(200);
// While a node will tell of the next leader, an absent one is dialled less often: after this part
// of the time that the leases have left, up to a limit.
constexpr int64_t kQuietRedialParts = 8;
constexpr base::Duration kMaxQuietRedial = base::Duration::from_ms(1000);
constexpr uint32_t kNewsWaitMs = 2000;
constexpr uint64_t kSeenNoLeader = 1;  // as StatusRequest::seen_news: any leader is news
// While a leader serves, a member whose connection has ended is dialled at most this often.
constexpr base::Duration kLostMemberPause = base::Duration::from_ms(3000);
// Of so many dials in a row that miss the named cell, only the last is followed by a long pause.
constexpr uint32_t kQuickTurns = 4;
constexpr size_t kMaxAttempts = 8;  // overlapping connection attempts to one endpoint
constexpr size_t kMaxNodes = 32;
// Hints followed in a row without an answer from a leader: two confused nodes can't play ping-pong.
constexpr int kMaxHops = 2;

class Router {
 public:
  using Load = LeaderMonitor::Load;
  struct Needs {
    base::Instant by = base::kNever;  // a lease or a call needs the leader; kNever: no lease
    base::Instant leases_end = base::kNever;  // when the most urgent holder must stop working
    bool has_lifeline = false;                // the leases don't depend on the router's connections
    size_t upload_bytes = 0;                  // of unanswered commands
    // The same as `by`, but also for a client without leases.
    base::Instant next_deadline = base::kNever;
    base::Instant calls_end = base::kNever;  // the first timeout of a call
  };
  struct Question {
    uint32_t node = 0;
    StatusRequest request = {};
  };

  Router(const std::vector<std::string>& endpoints, base::Random& random, uint64_t named_cell = 0);

  // -- what is known ------------------------------------------------------------------------------
  ConnectionId leader() const;  // 0: none, or it hasn't shown its cell yet
  // The same, or the leader that has fallen silent, until anything else is known. Null, 0: none.
  const Connection* presumed_connection() const;
  const std::string& presumed_address() const;  // while there is such a connection
  ConnectionId presumed_leader() const;
  ConnectionId anybody() const;  // to a node that is reached; 0: none is
  uint64_t config_version() const { return config_version_; }  // of the members that it knows
  const ShownCell& cell() const { return cell_; }
  uint64_t cell_id() const { return cell_.id; }
  bool has_switched_cells() const { return has_switched_cells_; }
  base::FeatureLevel cell_level() const { return cell_.level; }
  const std::vector<Endpoint>& endpoints() const { return endpoints_; }
  // The node has answered on its present connection, and is of a cell that the client was given.
  bool counts(uint32_t node) const;
  bool was_given(uint32_t node) const { return node < configured_; }
  bool has_named_cell() const { return named_cell_ != 0; }
  std::optional<uint32_t> node_of(ConnectionId id) const { return locate(id, Slot::kCurrent); }
  bool is_probe(ConnectionId id) const { return probe_ && probe_->connection.id == id; }
  // "127.0.0.1:7421: connection refused; ...": what stands in the way of finding a leader.
  std::string complaint(base::Instant now) const;

  // Why waiting won't help: the leader, or every given node that is reached, turns this client
  // away; or the endpoints show two cells, and none has served it so far.
  std::optional<Failure> refusal() const;
  bool sees_two_cells() const { return sees_two_cells_; }
  Silence silence(Silence::Of kind, base::Instant since) const;  // with all that is at stake

  // -- events -------------------------------------------------------------------------------------
  // Somebody needs a leader. Does nothing if there is one or one is sought.
  void seek(base::Instant now, Effects& fx);
  // Nobody needs a leader any more.
  void rest() { seeking_ = false; }
  void set_needs(const Needs& needs) { needs_ = needs; }
  void on_connected(ConnectionId connection, base::Instant now, Route route = Route::kDirect);
  void on_needs_relay(ConnectionId connection, bool only_local, base::Instant now, Effects& fx);
  void on_disconnected(ConnectionId connection, const std::string& why, base::Instant now);
  void on_turned_away(ConnectionId connection, const Failure& why, base::Instant now);
  void on_asked(const Question& question, base::Instant now);
  void on_status(const Question& question, const StatusResponse& status, const Load& load,
                 base::Instant now, Effects& fx);
  // Returns the probe's endpoint. The caller must send a status request on the probe.
  uint32_t on_probe_connected(base::Instant now);
  // Returns true if the probe has become its endpoint's current connection. Then call on_status().
  bool on_probe_status(const StatusResponse& status, base::Instant now, Effects& fx);
  // After each event: follows the leader of a new cell, if it may. True: it has left another cell.
  bool choose_cell(bool has_leases, base::Duration call_timeout, const Load& load,
                   base::Instant now);
  void on_not_leader(ConnectionId connection, const base::Error& error, base::Instant now,
                     Effects& fx);
  // The leader has no majority, or refuses for another reason of its own: look around.
  void on_unavailable(ConnectionId connection);
  // Something was sent to the leader that should be answered, or its silence noticed, within
  // `patience`.
  void on_sent(base::Duration patience, base::Instant now);
  void on_idle() { monitor_.on_idle(); }  // nothing waits for the leader's answers
  // Before each answer, or part of one. A kept connection replaces the one that was dialled anew.
  void on_heard(ConnectionId connection, base::Instant now, Effects& fx);
  void close_kept(ConnectionId connection, Effects& fx);  // if it is an endpoint's overdue one
  // After each event. Closes the overdue and racing connections that another one has replaced, and
  // a probe that is no longer needed.
  void close_replaced(Effects& fx);
  std::vector<ConnectionId> take_newly_kept() { return std::exchange(newly_kept_, {}); }
  void dial_lost_members(base::Instant now, Effects& fx);  // after a renewal's answer
  void on_answer(ConnectionId connection, base::Duration took, base::Instant now);
  void on_progress(ConnectionId connection, base::Instant now);  // see Core::on_progress
  // Looks around. The leader's connection and its calls stay until another node leads.
  void doubt_leader();
  // An answer of the leader's named this version of the membership.
  void on_config(uint64_t version);
  void on_timer(const Load& load, base::Instant now, Effects& fx);
  base::Instant next_timer() const;
  // While there is a leader. Its client is 0 if that node gave none.
  Ticket take_ticket() { return std::exchange(endpoints_[view_.followed()].current()->ticket, {}); }
  // The nodes to be asked for their status; the core sends the questions.
  std::vector<Question> take_questions() { return std::exchange(questions_, {}); }

  // Everybody, for a survey of the cell: connects to whom it isn't connected to.
  uint32_t add_node(const std::string& address, bool is_displaced = false);
  // The node of this id in this cell (0: in whichever) if it is reached, else that of this address,
  // which is added.
  uint32_t find(uint64_t id, const std::string& address, uint64_t cell = 0);
  void connect(uint32_t node, base::Instant now, Effects& fx);
  void allow_relay(uint32_t node, base::Instant now, Effects& fx);  // though no node names it
  // Lets a survey connect again to an endpoint that may lead to another node next time.
  void demote_overdue_attempts(base::Instant now, Effects& fx);
  ConnectionId new_connection() { return ++last_connection_; }
  // Every connection is given up: the end.
  void close_all(Effects& fx);

  void check_invariants() const;

 private:
  using Slot = Endpoint::Slot;
  using View = LeaderView::State;

  struct Probe {
    uint32_t node;
    Connection connection;
  };

  // router_search.cc
  void round(base::Instant now, Effects& fx);
  base::Instant next_round() const;
  base::Instant due_at(uint32_t node) const;
  base::Instant redial_at(uint32_t node) const;
  bool expects_news() const;
  bool is_named(uint32_t node) const;
  void record_status(uint32_t node, const StatusResponse& status);
  void reject_cell(uint32_t node, uint64_t cell, base::Instant now, Effects& fx);
  bool is_second_address(const Connection& connection, base::Instant asked_at) const;
  void note_named(uint32_t by, const StatusResponse& status, base::Instant now, Effects& fx);
  void follow_report(const StatusResponse& report, const Load& load, base::Instant now,
                     Effects& fx);
  void accept_leader(uint32_t node, const Load& load, base::Instant now);

  // router_redial.cc
  Silence::Of kind_of_dial(uint32_t node) const;
  bool is_in_leaders_queue(uint32_t node) const;
  base::Instant overdue_at(uint32_t node) const;
  void on_overdue(uint32_t node, base::Instant now, Effects& fx);

  // router_attempts.cc
  bool may_be_balancer(uint32_t node) const;
  bool may_add_attempt(uint32_t node) const;
  base::Instant next_attempt_at(uint32_t node) const;
  // Promotes the connection if it is a racing attempt. Returns its endpoint if it is then current.
  std::optional<uint32_t> resume_attempt(ConnectionId connection);
  void forget_attempt(ConnectionId connection);

  // router_probes.cc
  bool lacks_news_of_leader() const;
  bool has_addresses_of_majority() const;
  uint32_t endpoint_to_probe() const;
  base::Instant probe_due_at() const;
  void on_probe_due(base::Instant now, Effects& fx);
  void close_probe(base::Instant now, Effects& fx);
  void drop_probe(Effects& fx);
  void forget_probe(base::Instant now);

  // router_relays.cc
  uint32_t choose_relay(uint32_t target) const;
  void ask_relay(uint32_t target, base::Instant now, Effects& fx);
  void ping_relays(base::Instant now);
  void close_relayed_by_doubted(base::Instant now, Effects& fx);
  base::Instant next_relay_at(uint32_t target) const;

  // router.cc
  std::optional<uint32_t> locate(ConnectionId connection, Slot slot) const;
  std::string condition_of(const Endpoint& endpoint, base::Instant now) const;
  uint32_t find_and_keep(uint64_t id, const std::string& address, uint64_t cell);
  void fail(uint32_t node, const std::string& why, base::Instant now, bool kept = false);
  bool is_own_cell(uint64_t cell) const;
  bool is_barred(uint64_t cell) const;
  void take_hint(uint64_t id, const std::string& address, base::Instant now, Effects& fx);
  void follow(uint32_t node, base::Instant now);  // as a hint or a report
  void lose_leader();
  void ask_leader();
  void learn_members();
  base::Instant hint_until() const;

  const uint64_t named_cell_;
  base::Random& random_;
  std::vector<Endpoint> endpoints_;
  std::vector<ConnectionId> newly_kept_;
  std::vector<Question> questions_;
  LeaderView view_;
  uint32_t named_ = kNoNode;  // as the leader, by the last follower that answered
  size_t configured_ = 0;     // the first of endpoints_, which are never forgotten
  uint64_t config_version_ = 0;
  ShownCell cell_;  // by the last active leader; an older ballot is never believed again
  bool has_switched_cells_ = false;
  std::string objection_;  // against another cell that answers
  bool sees_two_cells_ = false;
  base::Instant choose_again_at_ = base::kNever;
  int hops_ = 0;
  bool seeking_ = false;
  base::Instant seeking_since_;
  base::Instant next_round_;  // at the earliest
  base::Instant last_round_;
  Needs needs_;
  ConnectionId last_connection_ = 0;
  LeaderMonitor monitor_;
  std::optional<Probe> probe_;
  ProbeSchedule probes_{random_};
};

}  // namespace holdfast::client

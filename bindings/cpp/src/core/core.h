// Core: the client's logic as a plain object: events in, effects out (N1).
//
// Contract with the driver. Call on_<event>() or one of the callers' calls with `now`, a reading of
// rpc::boottime_now() taken before anything that the call causes is sent; then carry out the
// effects, in the order of their fields, before the next event. Call on_timer() at next_timer() or
// a little later. A completion is reported exactly once for every non-zero ref. Not thread-safe. No
// threads, no clock, no randomness but the seed: the simulator drives the same object.
//
// Each part owns its state, and Core joins them:
//   Calls     the ops under way, and their timers
//   Numbers   exactly once (G7)
//   Outbox    what is sent when; room at the cell
//   Waits     crowds, and the numbers of agents
//   Holds     whether a grant is still held (G4)
//   Sessions  renewals and local deadlines (G4)
//   Router    which node leads, and whether it is of this client's cell
//   Surveys   the status of all members
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/sessions.h"
#include "bindings/cpp/src/core/surveys.h"
#include "bindings/cpp/src/core/waits.h"

namespace holdfast::client {

// How long past an acquire's timeout its cancelling may take before the caller is told
// `unavailable`.
constexpr base::Duration kCancelGrace = base::Duration::from_ms(1000);
// Between attempts after a refusal that may pass.
constexpr base::Duration kRefusedPause = base::Duration::from_ms(100);
// Shutting down: closing leases, and the last word, may take this long.
constexpr base::Duration kShutdownWait = base::Duration::from_ms(1000);
constexpr base::Duration kForgetWait = base::Duration::from_ms(200);

struct Options {
  std::vector<std::string> endpoints;
  base::Duration request_timeout = base::Duration::from_ms(5000);
  size_t crowd = kCrowd;
};

struct OpenCall {
  uint64_t ttl_ms = 0;
  base::Owner owner;
  bool keep = true;  // becomes a session, renewed until closed; false: a bare lease
  uint64_t lock_delay_ms = 0;
  bool drop_on_disconnect = false;
  base::LeaseId caller = {};
  uint64_t min_hold_ms = 0;
  bool renew_by_hand = false;
};
struct AdoptCall {
  base::LeaseId lease;
  std::string secret;
  base::Owner owner;
  bool renew_by_hand = false;
};
// Of a session, or of a bare lease when session is 0.
struct LeaseName {
  SessionId session = 0;
  base::LeaseId lease;
};
struct AcquireCall {
  LeaseName under;
  base::AgentId agent;
  std::vector<locks::LockRequest> locks;  // all or none
  std::string reason;
  std::string value;  // of the hold
  // 0: try, without a place in the queue. nullopt: wait for ever.
  std::optional<base::Duration> timeout;
  std::vector<HoldTerms> terms;  // of a session: one for each lock, or none
};
struct ConvertCall {
  std::shared_ptr<Hold> hold;
  base::AgentId agent;
  base::Mode mode = base::Mode::kExclusive;
  std::optional<base::Duration> timeout;
};
struct SetValueCall {
  SessionId session = 0;
  std::string lock;
  base::Token token;
  std::string value;
};

class Core {
 public:
  Core(Options options, uint64_t seed);
  Core(const Core&) = delete;  // its parts refer to each other
  Core& operator=(const Core&) = delete;

  // -- callers' calls. Each is completed once, if its ref isn't 0 ---------------------------------
  void open(Ref ref, OpenCall call, base::Instant now, Effects& fx);  // Opened
  // A session for a living lease. Completed when whoever had it can't believe in it any more:
  // within its ttl. Opened.
  void adopt(Ref ref, AdoptCall call, base::Instant now, Effects& fx);
  // Granted, with a Hold for each lock of a session; or NotAcquired.
  CallId acquire(Ref ref, AcquireCall call, base::Instant now, Effects& fx);
  // Another mode for a hold. If its time runs out it completes only once its outcome is known, or
  // the session is over: a hold whose token nobody knows could not be released. Granted,
  // NotAcquired: the hold is as it was.
  CallId convert(Ref ref, ConvertCall call, base::Instant now, Effects& fx);
  void set_value(Ref ref, SetValueCall call, base::Instant now, Effects& fx);  // Done
  // Any command that belongs to no session. TxnDone for a Txn, else Done.
  void command(Ref ref, locks::Body body, base::Instant now, Effects& fx);
  // Changes the TTL, and then renews. Renewed.
  void set_ttl(Ref ref, SessionId session, uint64_t ttl_ms, base::Instant now, Effects& fx);
  // Ends an acquire, convert or read with `cancelled`; does nothing if it is over.
  void cancel(CallId call, base::Instant now, Effects& fx);
  void hand_over(Hold& hold, base::AgentId owner);
  // Once for each hold. `asked_at`: when the program said so. Done.
  void release(Ref ref, Hold& hold, base::Instant asked_at, base::Instant now, Effects& fx);
  // The same for a grant under a bare lease.
  void release(Ref ref, const LeaseName& bare, std::string lock, base::Token token,
               base::Instant now, Effects& fx);
  void renew(Ref ref, const LeaseName& lease, base::Instant now, Effects& fx);  // Renewed
  // All sessions with one call, or the next that fit in it. Renewed, or Done if there are none.
  void renew_sessions(Ref ref, base::Instant now, Effects& fx);
  void close(Ref ref, const LeaseName& lease, base::Instant now, Effects& fx,
             std::string note = {});  // Done
  // Stops renewing; the lease lives on by itself. The session is gone.
  void detach(SessionId session, base::Instant now, Effects& fx);
  // With the answer's type. A read of events that waits is sent anew, wherever a leader is, until
  // it is answered or cancelled.
  CallId read(Ref ref, RepeatableRequest request, base::Instant now, Effects& fx);
  void status(Ref ref, base::Instant now, Effects& fx, StatusRequest asked = {});  // CellStatus
  // Closes all sessions, says goodbye, then Effects::shut_down. Calls under way end with
  // `cancelled`.
  void shut_down(base::Instant now, Effects& fx);
  // Whether something that was given back, a lock or a lease, isn't known to the cell yet.
  bool owes();

  // -- events -------------------------------------------------------------------------------------
  void on_connected(ConnectionId connection, base::Instant now, Effects& fx);
  // Also: connecting failed. What was in flight there gets no response any more.
  void on_disconnected(ConnectionId connection, const std::string& why, base::Instant now,
                       Effects& fx);
  // The same, if one side didn't take the other's certificate or name. When that leaves no way to a
  // leader, calls that were never sent fail at once.
  void on_turned_away(ConnectionId connection, const Failure& why, base::Instant now, Effects& fx);
  void on_response(RequestId request, Response response, base::Instant now, Effects& fx);
  void on_timer(base::Instant now, Effects& fx);
  base::Instant next_timer() const;

  // -- what is known ------------------------------------------------------------------------------
  const Session* session(SessionId id) { return sessions_.find(id); }
  const Router& router() const { return router_; }
  size_t under_way() const { return calls_.size(); }
  size_t questions() const { return calls_.questions(); }  // of these
  void check_invariants();                                 // between events

 private:
  // core.cc: ops, sending
  void begin_event();
  void settle(base::Instant now, Effects& fx);
  // The session, if it lives; else the call is completed with lease_lost.
  Session* living(SessionId id, Ref ref, Effects& fx);
  void set_patience(Op& op, const std::optional<base::Duration>& timeout, base::Instant now);
  Op& make_under(SessionId session, OpKind kind, Ref ref, base::Instant deadline);  // or under 0
  void begin_acquire(Op& op, AcquireCall call, base::LeaseId lease, base::Instant now);
  void cancel_op(Op& op, base::Instant now, Effects& fx);
  void send_release(Ref ref, SessionId session, locks::Release body, base::Instant now);
  void pump(base::Instant now, Effects& fx);
  void finish(Op& op, Effects& fx);  // over and forgotten
  void complete(Op& op, Outcome outcome, Effects& fx);
  void requeue(Op& op, base::Instant now, Effects& fx);
  // All that is in flight on `lost`, or, if that is 0, anywhere but at the current leader's.
  void requeue_in_flight(ConnectionId lost, base::Instant now, Effects& fx);
  void forget_closed(base::Instant now, Effects& fx);
  void ask(const Surveys::Question& question, base::Instant now, Effects& fx);
  Failure out_of_time(const Op& op, base::Instant now) const;

  // core_holds.cc
  Granted make_holds(Op& acquire, const locks::Granted& answer, base::Instant now);
  void give_back(Hold& hold, Ref ref, base::Instant now, Effects& fx);
  void end_conversion(Op& convert);
  void release_converted(base::Instant now, Effects& fx);
  void check_holds(Request question, std::vector<Doubt> doubts, base::Instant now);
  void on_checked(Op& op, const Response& response, base::Instant now, Effects& fx);

  // core_answers.cc: what responses mean
  void on_answer(Op& op, const locks::Answer& answer, base::Instant now, Effects& fx);
  void on_error(Op& op, const base::Error& error, ConnectionId from, base::Instant now,
                Effects& fx);
  void on_refused(Op& op, const base::Error& error, base::Instant now, Effects& fx);
  void on_unknown_client(Op& op, Effects& fx);
  void leave_cell(base::Instant now, Effects& fx);
  void on_register_refused(Op& op, const base::Error& error, base::Instant now, Effects& fx);
  void on_final_error(Op& op, const base::Error& error, base::Instant now, Effects& fx);
  void on_call_failed(Op& op, const CallFailed& failed, base::Instant now, Effects& fx);
  void on_opened(Op& op, const locks::LeaseOpened& opened, base::Instant now, Effects& fx);
  void on_granted(Op& op, const locks::Granted& granted, base::Instant now, Effects& fx);
  void on_txn_done(Op& op, locks::TxnDone done, Effects& fx);
  void on_cancel_answer(Op& cancel, const locks::Answer& answer, base::Instant now, Effects& fx);
  void on_acquire_error(Op& op, const base::Error& error, base::Instant now, Effects& fx);
  void on_release_error(Op& op, const base::Error& error, base::Instant now, Effects& fx);
  void on_renew_response(Op& op, const RenewResponse& response, base::Instant now, Effects& fx);
  void conclude(Op& op, Outcome outcome, Effects& fx);  // complete and finish
  Outcome given_up_outcome(const Op& op) const;
  void give_up(Op& op, GivingUp why, base::Instant now);
  void on_given_back(Op& op, Effects& fx);
  void return_late_grant(Op& acquire, const std::vector<base::Token>& tokens);
  void pause(Op& op, base::Instant now);

  // core_sessions.cc: sessions' lives, time running out, the end
  bool is_owed(const Op& op) const;
  void on_out_of_time(Op& op, base::Instant now, Effects& fx);
  static base::Duration counted_ttl(uint64_t ttl_ms, bool drop_on_disconnect);
  Session& add_session(const Op& op, const locks::LeaseOpened& lease, base::Instant sent,
                       base::Instant now);
  void on_ttl_set(Op& op, base::Instant now, Effects& fx);
  void on_ttl_refused(const Op& op, base::Instant now);
  void claim(Session& session, base::Instant now);
  static RenewRequest& renewal_of(Op& op, base::ClientId client);
  void send_renewal(const Session& session, Ref ref, base::Instant deadline);
  void renew_due(base::Instant now, Effects& fx);
  void unanswered(Op& renewal, base::Instant again);
  void watch_sessions(base::Instant now, Effects& fx);
  void lose(Session& session, Failure why, base::Instant now, Effects& fx);
  bool end_session(Session& session, SessionEvent event, Effects& fx);
  void end_ops(Session& session, const Failure& why, base::Instant now, Effects& fx);
  void drop_session(SessionId id);
  void close_lease(Ref ref, SessionId session, base::LeaseId lease, base::Duration ttl,
                   base::Instant deadline, std::string note = {});
  void continue_shutdown(base::Instant now, Effects& fx);

  // core_adoption.cc
  Op& go_on_with(Op& op, OpKind kind, Effects& fx);
  bool is_adopting(base::LeaseId lease);
  bool has_other_secret(const AdoptCall& call);
  void on_adopted(Op& op, const locks::LeaseOpened& opened, Effects& fx);
  void on_time_left(Op& op, base::Duration left, base::Instant now, Effects& fx);
  void on_adoption_renewed(Op& op, base::Instant sent, base::Instant now, Effects& fx);
  void on_usable(Op& op, base::Instant now, Effects& fx);

  const Options options_;
  base::Random random_;
  Router router_{options_.endpoints, random_};
  Surveys surveys_{router_};
  Sessions sessions_;
  Calls calls_;
  Numbers numbers_;
  Outbox outbox_{calls_, numbers_, router_};
  Agents agents_{random_};
  Waits waits_{calls_, outbox_, agents_, options_.crowd};
  Holds holds_{agents_};

  ConnectionId current_ = 0;  // where the last things were sent
  bool registering_ = false;
  uint64_t last_holder_ = 0;
  // Gathered during an event, and seen to at its end.
  Router::Questions questions_;
  std::vector<std::pair<std::shared_ptr<Hold>, Ref>> converted_releases_;

  base::Instant shutdown_until_ = base::kNever;  // kNever: not shutting down
  bool forgotten_ = false;                       // the last word was said
  bool over_ = false;
};

}  // namespace holdfast::client

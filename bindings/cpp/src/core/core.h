// Core: the client's logic as a plain object: events in, effects out (N1).
//
// Contract with the driver. Call on_<event>() or one of the callers' calls with `now`, a reading of
// rpc::boottime_now() taken before anything that the call causes is sent; then carry out the
// effects, in the order of their fields, before the next event. Call on_timer() at next_timer() or
// a little later. A completion is reported exactly once for every non-zero ref. Not thread-safe. No
// threads, no clock, no randomness but the seed: the simulator drives the same object.
//
// Core only passes each event to its handler. Go on reading in handlers/core_state.h.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "bindings/cpp/src/core/holds.h"
#include "bindings/cpp/src/core/messages.h"
#include "lockcore/base/limits.h"

namespace holdfast::client {

// How long past an acquire's timeout its cancelling may take before the caller is told
// `unavailable`.
constexpr base::Duration kCancelGrace = base::Duration::from_ms(1000);
// The waits of all sessions that make a crowd. The rest of the client's room is for other calls.
constexpr size_t kCrowd = 1'000;
static_assert(kCrowd < base::kMaxAnswersPerClient);

struct Options {
  std::vector<std::string> endpoints = {};
  base::Duration request_timeout = base::Duration::from_ms(5000);
  size_t crowd = kCrowd;
  uint64_t named_cell = 0;  // not 0: only a node of its family is used (S5)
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
  base::Duration ride_out = {};  // for so long past its deadline the session is only suspended
  // G11: a leader that is there, but commits slowly, gets this long if the call's timeout is
  // shorter. nullopt: for ever.
  std::optional<base::Duration> wait = base::Duration{};
};
struct AdoptCall {
  base::LeaseId lease;
  std::string secret;
  base::Owner owner;
  bool renew_by_hand = false;
  base::Duration ride_out = {};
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

struct CoreState;
struct Session;
class Router;

class Core {
 public:
  Core(Options options, uint64_t seed);
  ~Core();

  // -- callers' calls. Each is completed once, if its ref isn't 0 ---------------------------------
  // Opened. `first`: the session's first acquire, which can then share the open's commit. The
  // caller still makes that call, as soon as it has the session. If it doesn't, the core gives the
  // lock back. Returns that acquire, or 0 if it doesn't go ahead.
  CallId open(Ref ref, OpenCall call, base::Instant now, Effects& fx,
              std::optional<AcquireCall> first = {});
  // A session for a living lease. Completed when its former owner can't believe in it any more:
  // within its ttl. Opened.
  void adopt(Ref ref, AdoptCall call, base::Instant now, Effects& fx);
  // Granted, with a Hold for each lock of a session; or NotAcquired.
  CallId acquire(Ref ref, AcquireCall call, base::Instant now, Effects& fx);
  // Another mode for a hold. If its time runs out it completes only once its outcome is known, or
  // the session is over: a hold whose token nobody knows could not be released. Granted,
  // NotAcquired: the hold is as it was.
  CallId convert(Ref ref, ConvertCall call, base::Instant now, Effects& fx);
  void set_value(Ref ref, SetValueCall call, base::Instant now, Effects& fx);  // Done
  // Has no timeout: it is retried until the session ends. TxnDone.
  void txn(Ref ref, SessionId session, locks::Txn body, base::Instant now, Effects& fx);
  // Any command that belongs to no session. TxnDone for a Txn, else Done.
  void command(Ref ref, locks::Body body, base::Instant now, Effects& fx);
  // Changes the TTL, and then renews. Renewed.
  void set_ttl(Ref ref, SessionId session, uint64_t ttl_ms, base::Instant now, Effects& fx);
  // From now on the session is renewed at least this often.
  void renew_every(SessionId session, base::Duration interval, base::Instant now);
  // The program stops working this long before the session's deadline.
  void set_stop_margin(SessionId session, base::Duration margin);
  // The note that the session's later releases and its close leave in the history.
  void set_end_note(SessionId session, std::string note);
  // The program has an on_lost callback for the session, so its loss is logged as info.
  void note_loss_handler(SessionId session);
  // Ends an acquire, convert or read with `cancelled`; does nothing if it is over. An acquire that
  // went ahead takes its open with it, which ends with `unavailable`.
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

  // -- events -------------------------------------------------------------------------------------
  void on_connected(ConnectionId connection, base::Instant now, Effects& fx,
                    Route route = Route::kDirect);
  // The dial has failed, is slow, or isn't allowed. At most once for a connection. The answer is an
  // Effects::Relay, and more may follow. `only_local`: only a unix socket's node may be one (A3).
  void on_needs_relay(ConnectionId connection, bool only_local, base::Instant now, Effects& fx);
  // A part of a large answer has arrived. Before on_connected(): the TLS handshake begins.
  void on_progress(ConnectionId connection, base::Instant now, Effects& fx);
  // Also: connecting failed. What was in flight there gets no response any more.
  void on_disconnected(ConnectionId connection, const std::string& why, base::Instant now,
                       Effects& fx);
  // The same, if one side didn't take the other's certificate or name. When that leaves no way to a
  // leader, calls that were never sent fail at once.
  void on_turned_away(ConnectionId connection, const Failure& why, base::Instant now, Effects& fx);
  void on_response(RequestId request, Response response, base::Instant now, Effects& fx);
  void on_timer(base::Instant now, Effects& fx);
  base::Instant next_timer() const;
  // The part of on_timer() that loses sessions and holds. After a pause of the process, the program
  // may see a deadline pass before the timer fires.
  void check_deadlines(base::Instant now, Effects& fx);
  // The driver has spent the time since `began` in the program's callbacks.
  void on_slow_callback(base::Instant began, base::Instant now);

  // -- what is known ------------------------------------------------------------------------------
  bool owes();  // the cell doesn't know yet of a lock or a lease that was given back
  bool was_sent(CallId call);
  // For people. Why the session or the hold is lost, or is about to be; empty if it is healthy.
  std::string loss_cause(SessionId session, base::Instant now);
  std::string loss_cause(const Hold& hold, base::Instant now);
  // For people. Each endpoint and its error, for a call that began at `since`.
  std::string outage_cause(base::Instant since, base::Instant now) const;
  const Session* session(SessionId id);
  const Router& router() const;
  size_t under_way() const;
  size_t questions() const;  // of these
  void check_invariants();   // between events

 private:
  CoreState& begin_event(base::Instant now);
  void end_event(Effects& fx);

  const std::unique_ptr<CoreState> state_;
};

}  // namespace holdfast::client

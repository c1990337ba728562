// Sessions: leases that are kept alive: when to renew which, when to worry, when to give up.
//
// A session is certain until its deadline. Then it is lost, unless it rides out: that one is
// suspended, until a renewal makes it certain again or its time to ride out is over (G12).
//
// Knows instants only; the Core sends the renewals and says how they went.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "bindings/cpp/src/core/certainty.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "bindings/cpp/src/core/messages.h"
#include "bindings/cpp/src/core/pool.h"
#include "bindings/cpp/src/core/timer_heap.h"

namespace holdfast::client {

// What a session may count on from a renewal on.
base::Duration counted_ttl(uint64_t ttl_ms, bool drop_on_disconnect);

struct Session {
  uint32_t slot = 0;
  bool used = false;

  SessionId id = 0;
  base::LeaseId lease;
  base::Duration ttl;
  std::string secret;
  bool alive = false;       // neither closed nor lost
  base::Instant good_sent;  // of the newest attempt that was answered yes
  base::Instant deadline;   // local_deadline(good_sent, ttl); only a shorter TTL moves it back
  std::shared_ptr<Certainty> certainty;  // the deadline, for other threads
  bool jeopardy_told = false;            // since good_sent
  uint32_t users = 0;                    // ops and handlers that still need it
  bool drop_on_disconnect = false;
  bool by_hand = false;  // its program renews it: it is never due
  base::Duration longest_interval = ttl_of(base::kMaxLeaseTtlMs);  // between two renewals
  base::Duration ride_out;
  base::Duration stop_margin;  // its program stops working this long before the deadline
  bool is_suspended = false;
  uint32_t losses = 0;            // the highest HoldCounts::losses of its renewals
  bool has_loss_handler = false;  // the program has an on_lost callback
  std::string end_note;
  CallId first = 0;  // the acquire that went ahead, until a caller takes it up or it is given up
  base::Instant claim_again_at;

  struct TtlChange {
    CallId call = 0;
    base::Duration before;
    base::Duration wanted;
  } ttl_change;  // the newest
  struct NextTtl {
    base::Duration ttl;
    base::Instant from;  // it counts for the renewals that are sent from then on
  };
  std::optional<NextTtl> next_ttl;

  base::Instant lost_at() const { return deadline + ride_out; }  // unless it is renewed
  Opened opened(const locks::LeaseOpened& answer) const {
    return {id, lease, secret, answer.ttl_ms, deadline, certainty};
  }
};

class Sessions {
 public:
  // `sent`: when the open was first sent.
  Session& add(const locks::LeaseOpened& lease, base::Instant sent, bool by_hand,
               base::Instant now);
  Session* find(SessionId id) { return pool_.find(id); }
  Session* find_alive(SessionId id);
  size_t alive() const { return alive_; }                      // the suspended ones too
  base::Duration longest_ttl() const { return longest_ttl_; }  // since none was alive
  // `visit` may end sessions.
  template <class Visit>
  void for_each_alive(Visit visit) {
    pool_.for_each([&](Session& session) {
      if (session.alive) visit(session);
    });
  }

  void end(Session& session);  // no more renewals and no more watching
  // An ended session stays known until its last user lets go.
  void retain(SessionId id) { ++find(id)->users; }
  void let_go(SessionId id);
  void recycle() { pool_.recycle(); }

  // -- renewing -----------------------------------------------------------------------------------
  base::Instant next_due() const { return due_.next(); }
  struct Batch {  // for one call
    std::vector<SessionId> sessions;
    std::vector<base::LeaseId> leases;
    base::Duration least_ttl = ttl_of(base::kMaxLeaseTtlMs);
    void add(const Session& session);
  };
  // The sessions that are due, together with those that soon will be. They count as asked for:
  // unless told otherwise, they are due again when an answer is overdue.
  Batch take_due(base::Instant now);
  // Those whose turn it is whether due or not: all, or the next that fit in one call.
  Batch take_turn(base::Instant now);
  // Answered yes. Returns whether the deadline moved; a suspended session is then resumed.
  bool on_renewed(Session& session, base::Instant sent, base::Instant now);
  // Not answered, or by one who couldn't tell: due at `again`.
  void on_unanswered(Session& session, base::Instant again);
  void renew_by_hand(Session& session, bool by_hand, base::Instant now);
  void renew_every(Session& session, base::Duration interval);
  // False: an earlier claim of the lease may still be under way.
  bool begin_claim(Session& session, base::Instant now, base::Instant until);
  // Returns whether the deadline moved.
  bool begin_ttl_change(Session& session, CallId call, uint64_t ttl_ms, base::Instant now);
  // The cell has applied that call, or it surely never will.
  void end_ttl_change(Session& session, CallId call, bool is_applied, base::Instant now);

  // -- watching -----------------------------------------------------------------------------------
  base::Instant next_watch() const { return watch_.next(); }
  // When the holder of the session that is watched next must stop working; kNever: there is no
  // session. Long ago while one is suspended.
  base::Instant next_stop();
  // The next session that is in jeopardy or past its deadline; null: none. One in jeopardy is
  // returned once per good renewal, and so is one that this suspends; a lost one until it is ended.
  Session* take_watched(base::Instant now);
  // Its caller gets it in this event: of jeopardy it is to hear after that.
  void hand_out(Session& session, base::Instant now);

  void check_invariants();

 private:
  void set_due(const Session& session, base::Instant at);
  void watch(Session& session);
  void set_suspended(Session& session, bool is_suspended);

  Pool<Session> pool_;
  TimerHeap due_;    // by slot: the next renewal of those alive
  TimerHeap watch_;  // by slot: jeopardy, the deadline, or the end of riding out
  size_t alive_ = 0;
  size_t suspended_ = 0;
  base::Duration longest_ttl_;
  uint32_t turn_ = 0;  // the slot at which take_turn() goes on
};

}  // namespace holdfast::client

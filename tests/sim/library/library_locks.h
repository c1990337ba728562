// What a user's thread does with the library: acquires locks in all ways that there are, holds
// them, asks whether it still does, and releases them; and what it may believe meanwhile.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/checkers/belief_checker.h"
#include "tests/sim/checkers/fence_checker.h"
#include "tests/sim/checkers/hold_checker.h"
#include "tests/sim/checkers/read_checker.h"
#include "tests/sim/lease_pool.h"
#include "tests/sim/library/library_process.h"

namespace holdfast::sim {

// What a user's Session object knows (SessionState in bindings/cpp/src).
struct UserSession {
  client::SessionId id = 0;
  base::LeaseId lease;
  base::Duration ttl;
  base::Instant deadline;
  std::shared_ptr<const client::Certainty> certainty;
  std::set<client::HoldId> lost_holds;  // as it was told
  base::Instant moved_at;               // when the deadline was last heard of
  bool in_jeopardy = false;             // told so since
  base::Duration ride_out;
  bool suspended = false;                                   // as it was told
  std::vector<std::weak_ptr<const client::Hold>> forcible;  // its grants that an admin may take
  bool adopted = false;
  bool is_shielded = false;    // its lock-delay outlasts its belief in a hold that is forced away
  bool may_be_renewed = true;  // it renews itself, or its program has asked for that
  bool over = false;           // lost, closed or detached
  bool closed = false;         // on purpose
  bool alive(base::Instant now) const { return !over && now < deadline; }
};

bool may_be_forced(const std::string& lock);
constexpr const char* kForcedNow = "force/1";  // the only one that admins also force with `now`

// What all threads of a process share.
struct LibraryUser {
  World& world;
  BeliefChecker& beliefs;
  HoldChecker& holds;
  ReadChecker& reads;
  FenceChecker& fence;
  const Options& options;
  const uint32_t client;
  std::shared_ptr<LibraryProcess> process;
  base::Random random;
  std::vector<std::shared_ptr<UserSession>> sessions;  // open
  const LeasePool& leases;
  bool draining = false;
  bool shutting_down = false;
  uint64_t operations = 0;
  uint64_t grants = 0;

  base::Duration think();
  // Past its deadline a session is lost or suspended, and its program was told so at once.
  void check_told(const UserSession& session) const;
};

class LibraryThread : public std::enable_shared_from_this<LibraryThread> {
 public:
  LibraryThread(std::shared_ptr<LibraryUser> user, base::AgentId agent)
      : user_(std::move(user)), agent_(agent) {}
  void work();
  // Instead of work(): one acquire that is named before its session is open. Then the thread ends.
  client::AcquireCall plan_first();
  // Null: the session wasn't opened, or the thread doesn't want the lock any more.
  void ask_first(std::shared_ptr<UserSession> session);
  bool idle() const { return idle_; }
  std::string describe() const;

 private:
  // One acquire and what came of it: as a Lock and its Grant.
  struct Hold {
    std::shared_ptr<UserSession> session;
    std::string lock;
    base::Mode mode = base::Mode::kExclusive;
    HoldChecker::Acquire acquire = 0;
    client::CallId at_core = 0;
    bool over = false;       // granted or not
    bool cancelled = false;  // by its caller
    base::Token token;       // 0: not granted
    client::HoldTerms terms;
    std::shared_ptr<client::Hold> grant;
    base::Instant granted_at;
    bool was_overdue = false;      // when it was released
    std::shared_ptr<Hold> behind;  // this thread has handed that one over, and waits for its lock
  };
  using Then = std::function<void()>;

  void trace(const Hold& hold, const std::string& what) const;
  void sleep(base::Duration time, Then then);
  std::optional<base::Duration> draw_timeout(bool bounded);
  std::shared_ptr<Hold> acquire(bool bounded, Then then, std::shared_ptr<Hold> behind = nullptr);
  void draw_lock(Hold& hold);
  client::AcquireCall draw_call(Hold& hold, bool bounded);
  void ask(const std::shared_ptr<Hold>& hold, client::AcquireCall call, Then then);
  void on_acquired(Hold& hold, client::Outcome&& outcome);
  void on_failed(Hold& hold, const client::Failure& failure);
  void cancel_later(std::shared_ptr<Hold> hold);
  void hold_on(std::shared_ptr<Hold> hold);
  void write(const Hold& hold);
  void release(std::shared_ptr<Hold> hold, Then then);
  void on_released(const Hold& hold, const client::Outcome& outcome);
  void describe_lock(const std::string& lock, Then then);
  void begin_belief(const Hold& hold);

  // library_holds.cc: max_hold, losses by force, handovers.
  client::HoldTerms draw_terms();
  void take_grant(Hold& hold, std::shared_ptr<client::Hold> grant);
  bool is_held(const Hold& hold) const;
  bool is_overdue(const Hold& hold) const;
  void check_hold(const Hold& hold) const;
  void wait_for_loss(std::shared_ptr<Hold> hold, Then then);
  void hand_over(std::shared_ptr<Hold> hold, Then then);

  // library_claims.cc: several locks at once, other modes, transactions.
  using Holds = std::vector<std::shared_ptr<Hold>>;  // of one acquire
  void claim();
  void force();
  void acquire_several();
  void on_several(const Holds& holds, client::Outcome&& outcome);
  void release_all(Holds holds);
  void convert(std::shared_ptr<Hold> hold, Then then);
  void on_converted(Hold& hold, base::Mode mode, const client::Outcome& outcome);
  void change_keys();
  void check_results(const locks::Txn& txn, const client::Outcome& outcome);

  const std::shared_ptr<LibraryUser> user_;
  const base::AgentId agent_;
  bool idle_ = false;
  std::shared_ptr<Hold> first_;  // of plan_first()
  client::AcquireCall first_call_;
  std::string doing_;
};

}  // namespace holdfast::sim

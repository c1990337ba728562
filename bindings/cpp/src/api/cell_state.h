// What the handles of the public header share: a cell, its sessions, locks and grants.
//
// Fields marked "engine" belong to the engine's thread; the others are atomic or never change.
// States are made by make_process_bound(), so their destructors never run in a forked child.
#pragma once

#include <holdfast/holdfast.h>

#include <atomic>
#include <condition_variable>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "bindings/cpp/src/api/agents.h"
#include "bindings/cpp/src/engine/engine.h"
#include "bindings/cpp/src/process/fork.h"
#include "bindings/cpp/src/process/process.h"

namespace holdfast::detail {

using client::AcquireCall;
using client::Core;
using client::Effects;
using client::Engine;
using client::Failure;
using client::Outcome;
using client::Ref;

Error to_error(const Failure& failure);
// For programs, which look at CLOCK_BOOTTIME: the further off it is, the earlier. So it is computed
// once for each renewal, and deadline() says the same until the next one.
Deadline to_deadline(base::Instant end);
base::LeaseId lease_named(std::string_view text);  // throws invalid_argument

struct Feed;

struct CellState : std::enable_shared_from_this<CellState> {
  CellState(client::Options options, client::LinkSetup links, const std::string& program,
            milliseconds request_timeout);
  ~CellState();

  // Starts a call: begin(core, ref, now, effects), on the engine's thread; `done` gets its outcome
  // there. Throws `forked`; a closed cell's calls end with `cancelled`.
  template <class Begin>
  void start(Begin begin, Engine::Done done);
  // The same, waiting for the outcome; throws what is a Failure. Not for the engine's own thread.
  template <class T, class Begin>
  T wait_for(Begin begin);
  // Runs `work` on the engine's thread, if there is still one.
  bool run(std::function<void()> work) {
    check_fork();
    return engine->run(std::move(work));
  }

  template <class Begin>
  static void begin_here(Engine& engine, Begin& begin, Engine::Done done);
  static Failure closed_failure();
  void check_fork() const;  // throws `forked`
  bool forked() const { return client::fork_count() != forks; }
  void check_may_wait() const;  // the same; also throws if this is the engine's thread
  base::Owner owner(const std::string& reason) const;
  std::string who() const;  // this process, in words, as admins' acts are recorded

  std::unique_ptr<Engine> engine;
  std::atomic<bool> closed{false};
  const uint64_t forks = client::fork_count();
  const std::string program;
  const milliseconds request_timeout;

  // engine: those that readers of the same name share
  std::map<std::pair<std::string, bool>, std::weak_ptr<Feed>> feeds;
  size_t prune_feeds_at = 64;  // engine: when to drop those that are gone
  void prune_feeds();
  size_t waits_at_cell = 0;  // engine: of lock objects

  // Leases that their owners keep alive, as far as they were opened or renewed here.
  struct BareLease {
    uint64_t ttl_ms = 0;
    Deadline deadline;
  };
  std::mutex bare_mutex;
  std::map<base::LeaseId, BareLease> bare_leases;  // under bare_mutex; those over are dropped
  size_t prune_at = 1024;                          // under bare_mutex: when to drop them
  void remember(base::LeaseId lease, BareLease facts);
  std::optional<BareLease> recall(base::LeaseId lease);
};

// The waits of one session for one name.
//
// The cell keeps only so many waits of one client, and refuses more. So a crowd's last waits stay
// here, in order, behind those at the cell. Only waits of agents that hold nothing do: they can't
// be part of a deadlock.
struct Line {
  size_t at_cell = 0;  // above 0 while any is held back
  std::list<std::shared_ptr<Wait>> held_back;
};
// The rest of the client's room at the cell is for its other calls.
constexpr size_t kCrowd = 1'000;
static_assert(kCrowd + client::kMinUnderWay < base::kMaxAnswersPerClient);

struct SessionState : std::enable_shared_from_this<SessionState> {
  SessionState(std::shared_ptr<CellState> cell, SessionOptions options,
               const client::Opened& opened);
  ~SessionState();

  bool alive() const { return left().ns > 0; }
  base::Duration left() const;                       // while it is certainly alive; else 0
  void on_event(const client::SessionEvent& event);  // engine
  void end_on_purpose();                             // engine
  void lose(const Failure& why);                     // engine
  void count_on_at_most(base::Duration ttl);         // engine: from now on, until the next renewal
  client::LeaseName name() const { return {id, lease}; }

  const std::shared_ptr<CellState> cell;
  const SessionOptions options;
  const client::SessionId id;
  const base::LeaseId lease;
  const std::string secret;
  std::atomic<uint64_t> ttl_ms;
  std::atomic<int64_t> certain_until_ns;  // by rpc::boottime_now()
  std::atomic<Deadline> deadline;         // the same for programs
  std::atomic<bool> over{false};          // closed, detached or lost
  std::atomic<bool> closed{false};        // on purpose; over as well

  // engine: those not given back, by GrantState::id
  std::map<uint64_t, std::weak_ptr<GrantState>> grants;
  // engine: whoever wants to know of the loss, by GrantState::id
  std::map<uint64_t, std::function<void(const Error&)>> watchers;
  std::map<std::string, Line> lines;  // engine: by name
  Agents agents;                      // engine: of the grants and the waits

 private:
  void look_for_losses(const client::DeadlineMoved& moved);
  using Held = std::pair<std::shared_ptr<GrantState>, uint64_t>;  // and its token then
  void compare(const LeaseInfo& lease, const std::vector<Held>& sure, uint32_t losses);

  // engine: renewals that were sent until `shortened_at_` promise nothing beyond `shortened_to_`
  base::Instant shortened_at_;
  base::Instant shortened_to_ = base::kNever;
};

// Something that waits at the cell.
struct Wait : std::enable_shared_from_this<Wait> {
  std::shared_ptr<SessionState> session;
  Claimant claimant;  // engine, once it has begun
  base::Instant until = base::kNever;
  bool tries = false;
  Core::AcquireId acquire = 0;  // engine; 0: it isn't at the cell

  // engine: while it is in a Line's held_back
  struct HeldBack {
    std::shared_ptr<LockState> lock;
    Lock::Done done;
    std::list<std::shared_ptr<Wait>>::iterator place;
    Engine::TimerId timer;
  };
  std::optional<HeldBack> held_back;

  std::optional<base::Duration> left() const;  // as the core takes it
  // engine: a number for the cell, which is this wait's until end()
  base::AgentId begin();
  void end();             // engine
  void cancel();          // engine
  HeldBack leave_line();  // engine
};
// Counts the time from now on.
std::shared_ptr<Wait> make_wait(std::shared_ptr<SessionState> session,
                                std::optional<nanoseconds> timeout, Agent agent);
void check_timeout(const std::optional<nanoseconds>& timeout);  // throws invalid_argument

constexpr base::Mode to_core(Mode mode) {
  return static_cast<base::Mode>(mode);
}
static_assert(to_core(Mode::null) == base::Mode::kNull);
static_assert(to_core(Mode::shared) == base::Mode::kShared);
static_assert(to_core(Mode::exclusive) == base::Mode::kExclusive);
uint64_t max_hold_ms(const LockOptions& options);  // throws invalid_argument
locks::LockRequest to_request(std::string_view name, const LockOptions& options);

struct LockState : std::enable_shared_from_this<LockState> {
  LockState(std::shared_ptr<SessionState> session, std::string name, LockOptions options);

  void acquire(const std::shared_ptr<Wait>& wait, Lock::Done done);  // engine
  void cancel_all();                                                 // engine
  bool held();

  const std::shared_ptr<SessionState> session;
  const std::string name;
  const LockOptions options;
  std::set<std::shared_ptr<Wait>> waits;  // engine

  struct Hold {
    uint64_t owner = 0;
    bool taken = false;
    base::Instant ends = base::kNever;  // by its max_hold
  };
  std::mutex mutex;
  // Under the mutex: by GrantState::id, so the newest is last; until somebody begins to release it.
  std::map<uint64_t, Hold> holds;

 private:
  bool is_held_by(uint64_t owner);
  void hold_back(const std::shared_ptr<Wait>& wait, Lock::Done done);
  void send(const std::shared_ptr<Wait>& wait, Lock::Done done);
  void send_held_back();
  void on_outcome(const std::shared_ptr<Wait>& wait, const Lock::Done& done, Outcome&& outcome);
};

struct GrantState : std::enable_shared_from_this<GrantState> {
  // engine: one that has just come
  static std::shared_ptr<GrantState> make(std::shared_ptr<LockState> lock, uint64_t token,
                                          Claimant claimant);
  GrantState(std::shared_ptr<LockState> lock, uint64_t token);

  bool held() const { return left().ns > 0; }
  base::Duration left() const;  // while it is certainly held; else 0
  bool is_sure() const { return !released && !taken && converting == nullptr; }  // engine
  // engine: the cell said whether this token held, after the lease had counted so many losses
  void on_checked(uint64_t checked_token, bool holds, uint32_t losses);
  uint32_t losses_checked = 0;       // engine
  void take_away(const Error& why);  // engine
  // Gives the hold back, once; `done` may be empty.
  void release(Finished done);
  void convert(const std::shared_ptr<Wait>& wait, Mode mode, Callback<bool> done);  // engine
  void hand_over(uint64_t owner);

  const std::shared_ptr<LockState> lock;
  const uint64_t id;  // unique in this process: a token changes
  std::atomic<uint64_t> token;
  std::atomic<Mode> mode;
  std::vector<uint32_t> permit_numbers;  // set before a caller gets the grant
  std::atomic<bool> released{false};
  std::atomic<bool> taken{false};    // by force, while the session lives on
  const base::Instant since;         // the cell had granted it by then
  const base::Instant ends;          // by its max_hold
  std::shared_ptr<Wait> converting;  // engine: the conversion under way
  Error why_taken() const;           // engine

 private:
  void on_converted(Mode to, const Callback<bool>& done, Outcome&& outcome);
  void give_back_soon(Finished done);  // engine: after its conversion, if one is under way
  void give_back(Finished done);       // engine
  void on_max_hold();                  // engine

  Claimant claimant_;           // engine
  Finished after_converting_;   // engine: how to go on with a release that waits for it
  bool release_waits_ = false;  // engine
  bool is_overdue_ = false;     // engine: its max_hold is over
  Engine::TimerId max_hold_timer_;
};

template <class Begin>
void CellState::start(Begin begin, Engine::Done done) {
  check_fork();
  Engine* own = engine.get();
  if (own->on_thread()) return begin_here(*own, begin, std::move(done));
  bool running =
      own->run([own, begin, done]() mutable { begin_here(*own, begin, std::move(done)); });
  if (!running) done(closed_failure());
}

template <class Begin>
void CellState::begin_here(Engine& engine, Begin& begin, Engine::Done done) {
  if (engine.stopping()) return done(closed_failure());
  Ref ref = engine.expect(std::move(done));
  engine.with_core([&](Core& core, base::Instant now, Effects& fx) { begin(core, ref, now, fx); });
}

// -- waiting for the callback forms ---------------------------------------------------------------

// Reports an outcome to a caller who needs only to know whether it went well; `done` may be empty.
Engine::Done report(Finished done);
// Waits for what start(done) begins; throws what is an error.
template <class Start>
void wait_for_finished(const CellState& cell, Start start) {
  cell.check_may_wait();
  std::promise<void> promise;
  std::future<void> future = promise.get_future();
  start([&promise](const Error* error) {
    if (error != nullptr) {
      promise.set_exception(std::make_exception_ptr(*error));
    } else {
      promise.set_value();
    }
  });
  future.get();
}
template <class T, class Start>
T wait_for_value(const CellState& cell, Start start) {
  cell.check_may_wait();
  std::promise<T> promise;
  std::future<T> future = promise.get_future();
  start([&promise](std::optional<T> value, const Error* error) {
    if (error != nullptr) {
      promise.set_exception(std::make_exception_ptr(*error));
    } else {
      promise.set_value(std::move(*value));
    }
  });
  return future.get();
}

KeyValue to_pair(base::KeyRow row);

template <class T, class Begin>
T CellState::wait_for(Begin begin) {
  check_may_wait();
  std::promise<Outcome> promise;
  std::future<Outcome> future = promise.get_future();
  start(std::move(begin), [&promise](Outcome&& outcome) { promise.set_value(std::move(outcome)); });
  Outcome outcome = future.get();
  if (auto* failure = std::get_if<Failure>(&outcome)) throw to_error(*failure);
  return std::get<T>(std::move(outcome));
}

}  // namespace holdfast::detail

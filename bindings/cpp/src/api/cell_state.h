// What the handles of the public header share: a cell, its sessions, locks and grants.
//
// The core decides what is held (core/holds.h); handles only read that, and pass calls on.
// Fields marked "engine" belong to the engine's thread; the others are atomic or never change.
// States are made by make_process_bound(), so their destructors never run in a forked child.
#pragma once

#include <holdfast/holdfast.h>
#include <semaphore.h>

#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "bindings/cpp/src/api/cell_sessions.h"
#include "bindings/cpp/src/api/converting.h"
#include "bindings/cpp/src/engine/engine.h"
#include "bindings/cpp/src/process/fork.h"
#include "bindings/cpp/src/process/process.h"

namespace holdfast {
using base::Instant;
using client::Core;
using client::Effects;
using client::Ref;
}  // namespace holdfast

namespace holdfast::detail {

using client::AcquireCall;
using client::Engine;
using client::Failure;
using client::Outcome;

Error to_error(const Failure& failure);
// For programs, which look at CLOCK_BOOTTIME: the further off it is, the earlier. So it is computed
// once for each renewal, and deadline() says the same until the next one.
Deadline to_deadline(base::Instant end);
base::LeaseId lease_named(std::string_view text);  // throws invalid_argument

struct Feed;

struct CellState : std::enable_shared_from_this<CellState> {
  CellState(client::Options options, client::LinkSetup links, const std::string& program,
            std::optional<LogLevel> stderr_level);
  ~CellState();

  // Starts a call: begin(core, ref, now, effects), on the engine's thread; `done` gets its outcome
  // there. Throws `forked`; a closed cell's calls end with `cancelled`.
  template <class Begin>
  void start(Begin begin, Engine::Done done);
  // The same, waiting for the outcome; throws what is a Failure. Not for the engine's own thread.
  template <class T = Outcome, class Begin>
  T wait_for(Begin begin);
  // Runs `work` on the engine's thread, if there is still one.
  template <class Work, class... Arguments>
  bool run(Work work, Arguments&... arguments) {
    check_fork();
    return engine->run(std::move(work), arguments...);
  }

  void check_fork() const;  // throws `forked`
  bool is_open() const { return !closed && !forked(); }
  bool forked() const { return client::fork_count() != forks; }
  void check_may_wait() const;  // the same; also throws if this is the engine's thread
  base::Owner owner(const std::string& reason) const;
  std::string who() const;  // this process, in words, as admins' acts are recorded

  CellSessions sessions;  // engine
  std::unique_ptr<Engine> engine;
  std::atomic<bool> closed{false};
  const uint64_t forks = client::fork_count();
  const std::string program;

  // engine: those that readers of the same name share; by `name`, `exact` and `is_observer`
  std::map<std::tuple<std::string, bool, bool>, std::weak_ptr<Feed>> feeds;
  size_t prune_feeds_at = 64;  // engine: when to drop those that are gone
  void prune_feeds();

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

struct SessionState {
  SessionState(std::shared_ptr<CellState> cell, SessionOptions options,
               const client::Opened& opened);
  ~SessionState();
  // engine: makes a state that gets the session's events
  static std::shared_ptr<SessionState> watching(const std::shared_ptr<CellState>& cell,
                                                SessionOptions options,
                                                const client::Opened& opened);

  base::Duration left() const;  // while it is certainly alive; else 0
  bool is_over(base::Instant now) const;
  void on_event(const client::SessionEvent& event);  // engine
  void wake_waiters();                               // engine
  void update_deadline();                            // engine
  client::LeaseName name() const { return {id, lease}; }

  const std::shared_ptr<CellState> cell;
  const SessionOptions options;
  const client::SessionId id;
  const base::LeaseId lease;
  const std::string secret;
  const uint64_t cell_id;                              // of the cell that issued the lease
  const std::shared_ptr<client::Certainty> certainty;  // ended: closed, detached or lost
  std::atomic<uint64_t> ttl_ms;
  std::atomic<Deadline> deadline;   // the certainty for programs
  base::Instant deadline_from;      // engine: the certainty that `deadline` was computed from
  std::atomic<bool> closed{false};  // on purpose
  bool stays_open = false;          // the session is the cell's own, and outlives this state
  std::map<client::HoldId, std::function<void(const Error&)>> watchers;  // engine: of losses
  std::function<void()> on_suspended, on_resumed;                        // engine
  // engine: the calls of wait_held(). Each returns true once it has told its caller.
  std::vector<std::function<bool()>> waiters;
  // engine: the calls of txn_async(). The first one is in progress.
  std::list<std::pair<locks::Txn, Engine::Done>> txns;
};

// An acquire or a conversion. Its time counts from the program's call.
struct Wait {
  Wait(std::shared_ptr<CellState> cell, std::shared_ptr<SessionState> session,
       std::optional<nanoseconds> timeout);                     // may throw
  std::optional<base::Duration> left(base::Instant now) const;  // as the core takes it
  void cancel();                                                // engine

  const std::shared_ptr<CellState> cell;
  const std::shared_ptr<SessionState> session;  // kept open meanwhile; null: the cell's own
  base::Instant until = base::kNever;
  const Agent asker = Agent::this_thread();
  bool tries = false;
  client::CallId call = 0;    // engine
  client::CallId ahead = 0;   // engine; its acquire, if that went with its session's open
  bool is_cancelled = false;  // engine
};

constexpr base::Mode to_core(Mode mode) {
  return static_cast<base::Mode>(mode);
}
static_assert(to_core(Mode::null) == base::Mode::kNull);
static_assert(to_core(Mode::shared) == base::Mode::kShared);
static_assert(to_core(Mode::exclusive) == base::Mode::kExclusive);
client::HoldTerms to_terms(const LockOptions& options);  // throws invalid_argument
locks::LockRequest to_request(std::string_view name, const LockOptions& options);
AcquireCall to_call(const std::vector<LockWish>& wishes, Agent agent);  // throws as to_terms()
void check_lock(std::string_view name, const LockOptions& options);     // throws invalid_argument
LockOptions semaphore_options(uint32_t capacity, uint32_t permits, std::string reason);  // likewise

struct LockState {
  LockState(std::shared_ptr<CellState> cell, uint64_t ttl_ms, std::string name,
            LockOptions options);
  LockState(std::shared_ptr<SessionState> session, std::string name, LockOptions options);
  // engine
  static Grant make_grant(std::shared_ptr<LockState> lock, std::shared_ptr<SessionState> session,
                          std::shared_ptr<client::Hold> hold, Agent owner, Agent asker);
  void note_refusal(Agent asker);
  void add_loser(Agent asker);  // under the mutex

  const std::shared_ptr<CellState> cell;
  const std::shared_ptr<SessionState> session;  // null: the cell's own, with this TTL
  const uint64_t ttl_ms = 0;
  const std::string name;
  const LockOptions options;
  std::set<std::shared_ptr<Wait>> waits;  // engine

  std::mutex mutex;
  struct Holding {
    Agent owner;
    Agent asker;  // the thread that began the acquire, or that last called hand_over()
    std::shared_ptr<const client::Hold> hold;
  };
  // Under the mutex: the grants that nobody has begun to release, the newest last.
  std::map<client::HoldId, Holding> holds;
  // Under the mutex: the askers whose last acquire failed, or whose lost grant is released by now.
  std::set<Agent> losers;
};

struct GrantState {
  GrantState(std::shared_ptr<LockState> own_lock, std::shared_ptr<SessionState> own_session,
             std::shared_ptr<client::Hold> own_hold)
      : lock(std::move(own_lock)), session(std::move(own_session)), hold(std::move(own_hold)) {}
  CellState& cell() const { return *lock->cell; }
  bool is_over(base::Instant now) const { return hold->has_ended(now) || session->is_over(now); }

  const std::shared_ptr<LockState> lock;
  const std::shared_ptr<SessionState> session;
  const std::shared_ptr<client::Hold> hold;
  std::atomic<bool> released{false};
  std::atomic<bool> was_lost{false};  // as its release has said
  std::string release_error;          // what it has said; written once, before was_lost
};

template <class Begin>
void CellState::start(Begin begin, Engine::Done done) {
  auto work = [&own = *engine, begin = std::move(begin)](Engine::Done taken) mutable {
    if (own.stopping()) return taken(client::cell_closed());
    const Ref ref = own.expect(std::move(taken));
    own.with_core([&](Core& core, base::Instant now, Effects& fx) { begin(core, ref, now, fx); });
  };
  if (!run(std::move(work), done)) done(client::cell_closed());
}

// -- waiting for the callback forms ---------------------------------------------------------------

// Reports an outcome to a caller who needs only to know whether it went well; `done` may be empty.
Engine::Done report(Finished done);
// The end of a call, for the thread that waits for it. A program's ThreadSanitizer sees a
// semaphore, but not this library's side of a std::promise.
class CallEnd {
 public:
  CallEnd() { sem_init(&told_, 0, 0); }
  explicit CallEnd(const CellState& cell) : CallEnd() { cell.check_may_wait(); }
  void tell(const Error* error);
  void wait();  // throws that error

 private:
  sem_t told_{};
  std::optional<Error> error_;
};

// Waits for what start(done) begins; throws what is an error.
template <class Start>
void wait_for_finished(const CellState& cell, Start start) {
  CallEnd end(cell);
  start([&end](const Error* error) { end.tell(error); });
  end.wait();
}
template <class T, class Start>
std::optional<T> wait_for_optional(const CellState& cell, Start start) {
  CallEnd end(cell);
  std::optional<T> result;
  start([&end, &result](std::optional<T> value, const Error* error) {
    result = std::move(value);
    end.tell(error);
  });
  end.wait();
  return result;
}
template <class T, class Start>
T wait_for_value(const CellState& cell, Start start) {
  return *wait_for_optional<T>(cell, std::move(start));
}

template <class T, class Begin>
T CellState::wait_for(Begin begin) {
  auto outcome = wait_for_value<Outcome>(*this, [&](auto done) {
    start(std::move(begin), [done](Outcome&& given) { done(std::move(given), nullptr); });
  });
  if (auto* failure = std::get_if<Failure>(&outcome)) throw to_error(*failure);
  if constexpr (std::is_same_v<T, Outcome>) {
    return outcome;
  } else {
    return std::get<T>(std::move(outcome));
  }
}

}  // namespace holdfast::detail

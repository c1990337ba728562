// The library as programs use it, over a real node: threads, callbacks, handles that go in any
// order, forks, and time that runs out without a network.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <thread>
#include <vector>

#include "bindings/cpp/src/api/converting.h"
#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

Cell connect(const TestNode& node) {
  return Cell::connect({.endpoints = {node.endpoint()}});
}

// The code with which `call` fails; nullopt: it doesn't.
template <class Call>
std::optional<Code> failure(Call call) {
  try {
    call();
  } catch (const Error& error) {
    return error.code();
  }
  return std::nullopt;
}

template <class Condition>
bool until(Condition condition) {
  const auto deadline = std::chrono::steady_clock::now() + 10s;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) return false;
    std::this_thread::sleep_for(1ms);
  }
  return true;
}

size_t waiters(TestNode& node) {
  return node.ask([](const node::Node& it) { return it.table().counts().waiters; });
}

}  // namespace

TEST_CASE("library: locks exclude, tokens grow, and what goes out of scope is given back") {
  // Why: this is what it is for.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  Session other = cell.open_session();
  uint64_t first = 0;
  {
    auto grant = session.lock("a").acquire(5s);
    REQUIRE(grant.has_value());
    first = grant->token();
    CHECK(grant->held());
    CHECK(grant->remaining() > 5s);
    CHECK(grant->deadline() == session.deadline());
    Lock lock = other.lock("a");
    CHECK(lock.locked());
    CHECK_FALSE(lock.held());
    CHECK_FALSE(lock.try_acquire().has_value());
    CHECK_FALSE(lock.acquire(20ms).has_value());
    CHECK(waiters(node) == 0);
  }
  auto grant = other.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  CHECK(grant->token() > first);
  grant->release();
  CHECK_FALSE(grant->held());
  CHECK(failure([&] { grant->release(); }) == Code::not_held);
}

TEST_CASE("library: a shared object admits its threads one at a time, each by its own turn") {
  // Why: docs/clients.md: ownership is the grant's; the thread that holds is told at once.
  TestNode node;
  Cell cell = connect(node);
  Lock lock = cell.open_session().lock("a");
  auto grant = lock.acquire(5s);
  REQUIRE(grant.has_value());
  CHECK(lock.held());
  CHECK(failure([&] { (void)lock.acquire(5s); }) == Code::already_held);
  Background<bool> other([&] { return lock.acquire(5s).has_value(); });
  CHECK(until([&] { return waiters(node) == 1; }));
  grant->release_async(nullptr);
  CHECK_FALSE(grant->held());
  CHECK(other.get());
  CHECK(until([&] { return !lock.held(); }));
}

TEST_CASE("library: a thread that waits for another thread's grant hears of the session's end") {
  // Why: the holder's session is over too, so no release would ever end the wait.
  TestNode node;
  Cell cell = connect(node);
  std::atomic<int> lost{0};
  Session session = cell.open_session({.ttl = 2s, .on_lost = [&](const Error&) { ++lost; }});
  Lock lock = session.lock("a");
  auto grant = lock.acquire(5s);
  REQUIRE(grant.has_value());
  Background<std::optional<Code>> waiting([&] { return failure([&] { (void)lock.acquire(); }); });
  REQUIRE(until([&] { return waiters(node) == 1; }));
  int losses = 0;
  SUBCASE("lost") {
    losses = 1;
    node.freeze();
  }
  SUBCASE("closed") {
    session.close();
  }
  SUBCASE("detached") {
    session.detach();
  }
  SUBCASE("the cell closed") {
    cell.close();
  }
  CHECK(waiting.get() == Code::lease_lost);
  CHECK_FALSE(grant->held());
  CHECK_FALSE(lock.held());
  CHECK(until([&] { return lost == losses; }));  // who ended it himself isn't told
  node.thaw();
}

TEST_CASE("library: threads that take shared objects crosswise are refused") {
  // Why: only the cell can see the cycle, so every wait must be there.
  TestNode node;
  Session session = connect(node).open_session();
  Lock one = session.lock("a");
  Lock two = session.lock("b");
  auto grant = one.acquire();
  Background<bool> other([&] {
    const auto first = two.acquire();
    return one.acquire().has_value();
  });
  REQUIRE(until([&] { return waiters(node) == 1; }));
  CHECK(failure([&] { (void)two.acquire(); }) == Code::deadlock);
  grant.reset();
  CHECK(other.get());
}

TEST_CASE("library: a semaphore object admits several threads, and held() means the caller's") {
  // Why: threads share such an object as they share one of their own language.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  Lock seats = session.semaphore("a", 2);
  auto mine = seats.acquire();
  const auto theirs = Background<AcquireResult<Grant>>([&] { return seats.try_acquire(); }).get();
  REQUIRE(theirs.has_value());
  std::promise<size_t> holders;
  seats.info_async([&](std::optional<LockInfo> info, const Error*) {
    holders.set_value(info ? info->holders.size() : 0);
  });
  CHECK(holders.get_future().get() == 2);
  CHECK_FALSE(Background<bool>([&] { return seats.try_acquire().has_value(); }).get());
  cell.force_release("a", mine->token(), "it hangs");
  session.renew();
  REQUIRE(until([&] { return !mine->held(); }));
  CHECK_FALSE(seats.held());
  CHECK_FALSE(Background<bool>([&] { return seats.held(); }).get());  // it may mean the lost one
  mine.reset();
  CHECK(Background<bool>([&] { return seats.held(); }).get());
}

TEST_CASE("library: held() doesn't take a successor's grant for the caller's lost one") {
  // Why: both threads would believe that they may write.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session({.ttl = 5s});  // the successor waits this long
  Lock lock = session.lock("a");
  auto mine = lock.acquire_async().get();
  CHECK(lock.held());
  std::promise<bool> forced;
  cell.force_release_async("a", mine->token(), "it hangs",
                           [&](const Error* error) { forced.set_value(!error); });
  REQUIRE(forced.get_future().get());
  session.renew();
  REQUIRE(until([&] { return !mine->held(); }));
  auto theirs = Background<AcquireResult<Grant>>([&] { return lock.acquire(); }).get();
  CHECK_FALSE(lock.held());
  mine.reset();
  CHECK_FALSE(lock.held());
  theirs.reset();
  mine = lock.acquire_async().get();
  CHECK(lock.held());
}

TEST_CASE("library: a grant that is handed over takes its agent along") {
  // Why: its former owner may wait for it, and its new owner may not.
  TestNode node;
  Session session = connect(node).open_session();
  Lock lock = session.lock("a");
  auto grant = lock.acquire();
  grant->hand_over();
  Background<std::optional<Code>> receiver([&] {
    grant->hand_over(Agent::this_thread());
    const auto refusal = failure([&] { (void)session.lock("a").acquire(); });
    until([&] { return waiters(node) == 1; });
    grant.reset();
    return refusal;
  });
  CHECK(lock.acquire().has_value());
  CHECK(receiver.get() == Code::deadlock);
}

TEST_CASE("library: a crowd that is too large for the cell waits in the library") {
  // Why: the cell refuses a client's waits beyond its limit, and its other calls with them.
  TestNode node;
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}, .request_timeout = 100s});
  Session session = cell.open_session({.ttl = 600s});
  Lock lock = session.lock("a");
  auto grant = lock.acquire();
  constexpr int kWaits = 1100;
  std::vector<std::future<std::optional<Grant>>> crowd(kWaits);
  for (auto& wait : crowd) wait = lock.acquire_async();
  CHECK_FALSE(lock.acquire_async(10ms).get().has_value());
  CHECK(session.lock("b").acquire().has_value());
  CHECK(failure([&] { (void)session.lock("a").acquire(); }) == Code::deadlock);
  Code expected = Code::lease_lost;
  SUBCASE("cancelled") {
    expected = Code::cancelled;
    lock.cancel();
  }
  SUBCASE("closed") {
    session.close();
  }
  // The cell may be slow to confirm so many cancellations.
  for (auto& wait : crowd) {
    const auto code = failure([&] { wait.get(); });
    CHECK((code == expected || code == Code::unavailable));
  }
}

TEST_CASE("library: whoever hears of the session's end in a callback may go on at once") {
  // Why: a callback that reconnects is the most natural one.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  Lock lock = session.lock("a");
  auto grant = lock.acquire(5s);
  std::promise<bool> opened;
  lock.acquire_async(std::nullopt, [&](std::optional<Grant>, const Error* error) {
    REQUIRE(error != nullptr);
    cell.open_session_async(
        {}, [&](std::optional<Session> next, const Error*) { opened.set_value(next.has_value()); });
  });
  SUBCASE("closed") {
    session.close();
  }
  SUBCASE("detached") {
    session.detach();
  }
  CHECK(opened.get_future().get());
}

TEST_CASE("library: a session that was opened for a lock gets that lock") {
  TestNode node;
  Cell cell = connect(node);
  const std::vector<LockWish> wishes = {{"a", {}}};
  std::promise<bool> granted;
  auto answer = granted.get_future();
  std::optional<Session> session;
  const auto acquire = [&](std::optional<Session> opened, const Error*) {
    session = std::move(opened);
    session.value().acquire_all_async(
        wishes, std::nullopt,
        [&](const auto& grants, const Error*) { granted.set_value(grants.has_value()); },
        Agent::script());
  };
  cell.open_session_for_async({}, wishes, true, Agent::script(), acquire);
  CHECK(answer.get());
  cell.close();
}

TEST_CASE("library: what an administrator takes away is lost with the next renewal, no more") {
  // Why: its holder would go on writing beside the next one.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session({.ttl = 3s});
  auto taken = session.lock("a").acquire(5s);
  auto kept = session.lock("b").acquire(5s);
  auto released = session.lock("c").acquire(5s);
  REQUIRE((taken && kept && released));
  released->release();
  std::atomic<bool> taken_lost{false}, kept_lost{false};
  taken->on_lost([&](const Error& why) { taken_lost = why.code() == Code::lock_lost; });
  kept->on_lost([&](const Error&) { kept_lost = true; });
  cell.force_release("a", taken->token(), "its host burnt down", true);
  REQUIRE(until([&] { return taken_lost.load(); }));
  CHECK_FALSE(taken->held());
  CHECK(session.alive());
  CHECK(failure([&] { taken->release(); }) == Code::lock_lost);
  session.renew();
  CHECK(kept->held());
  CHECK_FALSE(kept_lost);
}

TEST_CASE("library: with no network the loss is told at the deadline, not before, not long after") {
  // Why: G4. From then on the lock may be another's.
  TestNode node;
  Cell cell = connect(node);
  std::atomic<int64_t> lost_at{0};
  std::atomic<bool> jeopardy{false};
  std::atomic<bool> grant_lost{false};
  Session session = cell.open_session(
      {.ttl = 6s,
       .on_jeopardy = [&](nanoseconds left) { jeopardy = left > 0ns && left < 3s; },
       .on_lost = [&](const Error&) { lost_at = Deadline::now().boottime.count(); }});
  auto grant = session.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  grant->on_lost([&](const Error&) { grant_lost = true; });
  node.freeze();
  REQUIRE(until([&] { return lost_at != 0; }));
  const int64_t late = lost_at - session.deadline().boottime.count();
  CHECK(late >= 0);
  CHECK(late < 2'000'000'000);
  CHECK(jeopardy);
  CHECK(until([&] { return grant_lost.load(); }));
  CHECK_FALSE(session.alive());
  CHECK_FALSE(grant->held());
  CHECK(grant->remaining() == 0ns);
  CHECK(failure([&] { grant->release(); }) == Code::lock_lost);
  CHECK(failure([&] { session.renew(); }) == Code::lease_lost);
  CHECK(failure([&] { (void)session.lock("a").acquire(1s); }) == Code::lease_lost);
  session.close();
  node.thaw();
}

TEST_CASE("library: a session outlives its node's restart, and its grants with it") {
  // Why: leases and holds are on disk; a client that renews loses nothing.
  TestNode node;
  Cell cell = connect(node);
  std::atomic<bool> lost{false};
  Session session = cell.open_session({.ttl = 60s, .on_lost = [&](const Error&) { lost = true; }});
  auto grant = session.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  auto waiting = session.lock("a").acquire_async(std::nullopt);
  REQUIRE(until([&] { return waiters(node) == 1; }));
  node.stop();
  node.start();
  session.renew();
  CHECK(grant->held());
  grant->release();
  CHECK(waiting.get().has_value());
  CHECK_FALSE(lost);
}

TEST_CASE("library: cancelling ends a wait with `cancelled`, here and at the cell") {
  // Why: a wait that stays in the queue is granted to nobody later.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  auto holder = session.lock("a").acquire(5s);
  Lock lock = session.lock("a");
  Background<std::optional<Code>> at_cell([&] { return failure([&] { (void)lock.acquire(); }); });
  REQUIRE(until([&] { return waiters(node) == 1; }));
  Background<std::optional<Code>> behind([&] { return failure([&] { (void)lock.acquire(); }); });
  REQUIRE(until([&] { return waiters(node) == 2; }));
  lock.cancel();
  CHECK(at_cell.get() == Code::cancelled);
  CHECK(behind.get() == Code::cancelled);
  CHECK(waiters(node) == 0);

  std::promise<std::optional<Code>> told;
  PendingAcquire pending =
      lock.acquire_async(std::nullopt, [&](std::optional<Grant>, const Error* error) {
        told.set_value(error != nullptr ? std::optional(error->code()) : std::nullopt);
      });
  REQUIRE(until([&] { return waiters(node) == 1; }));
  pending.cancel();
  CHECK(told.get_future().get() == Code::cancelled);
  pending.cancel();  // over: does nothing
  holder->release();
  CHECK(lock.acquire(5s).has_value());  // not sticky
}

TEST_CASE("library: arguments that make no sense are told as such") {
  // Why: nothing is silently changed.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  CHECK(failure([&] { (void)session.lock("a").acquire(-1ns); }) == Code::invalid_argument);
  CHECK(failure([&] { (void)session.lock("a//b").acquire(1s); }) == Code::invalid_argument);
  CHECK(failure([&] { cell.open_session({.ttl = 1ms}); }) == Code::invalid_argument);
  CHECK(failure([&] { cell.open_session({.ttl = -1ms}); }) == Code::invalid_argument);
  CHECK(failure([&] { cell.lease("no hex"); }) == Code::invalid_argument);
  CHECK(failure([&] { cell.lease("ffff"); }) == Code::lease_not_found);
  CHECK(failure([&] { Cell::connect({.endpoints = {"no:port"}}); }) == Code::invalid_argument);
  CHECK(failure([&] { Cell::connect({.endpoints = {"a:1"}, .request_timeout = 0ms}); }) ==
        Code::invalid_argument);
  // As long as there is time at all, one may wait that long.
  auto grant = session.lock("a").acquire(nanoseconds::max());
  CHECK(grant.has_value());
  OpenedLease lease = cell.open_lease(5s);
  auto raw = cell.acquire(lease.id, "b", {}, milliseconds::max());
  REQUIRE(raw.has_value());
  CHECK(raw->deadline == lease.deadline);
  CHECK(cell.renew_lease(lease.id) > lease.deadline);
  cell.release(lease.id, "b", raw->token);
  CHECK(cell.acquire(lease.id, "b", {}, 5s, Agent::script()).has_value());
  cell.close_lease(lease.id);
  CHECK(failure([&] { cell.renew_lease(lease.id); }) == Code::lease_not_found);
}

TEST_CASE("library: a callback that throws an Error is not called a second time") {
  int calls = 0;
  const Callback<bool> throwing = [&](std::optional<bool>, const Error*) {
    if (++calls == 1) throw Error(Code::conflict, "the program's own");
  };
  const auto done = detail::converting<int>(throwing, [](int number) { return number != 0; });
  CHECK(failure([&] { done(1, nullptr); }) == Code::conflict);
  CHECK(calls == 1);
}

TEST_CASE("library: a call that waits is refused in a callback, an async one is not") {
  // Why: the callback's thread is the one that would have to answer.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  Lock lock = session.lock("a");
  std::promise<std::optional<Code>> sync;
  std::promise<bool> async;
  session.renew_async([&](const Error*) {
    sync.set_value(failure([&] { (void)lock.acquire(1s); }));
    CHECK(failure([&] { session.renew(); }) == Code::invalid_argument);
    CHECK(failure([&] { session.close(); }) == Code::invalid_argument);
    CHECK(failure([&] { cell.status(); }) == Code::invalid_argument);
    lock.acquire_async(
        5s, [&](std::optional<Grant> grant, const Error*) { async.set_value(grant.has_value()); });
  });
  CHECK(sync.get_future().get() == Code::invalid_argument);
  CHECK(async.get_future().get());
  CHECK(session.alive());
}

TEST_CASE("library: handles may go in any order, also in callbacks, also while something waits") {
  // Why: destructors run where the program's objects happen to die.
  TestNode node;
  SUBCASE("cell, session, lock, grant") {
    auto cell = std::make_unique<Cell>(connect(node));
    auto session = std::make_unique<Session>(cell->open_session());
    auto lock = std::make_unique<Lock>(session->lock("a"));
    auto grant = lock->acquire(5s);
    REQUIRE(grant.has_value());
    cell = nullptr;
    session = nullptr;
    lock = nullptr;
    CHECK(grant->held());
    grant.reset();
  }
  SUBCASE("all in on_lost") {
    struct All {
      std::optional<Cell> cell;
      std::optional<Session> session;
      std::optional<Grant> grant;
      std::promise<void> complete;
    };
    auto all = std::make_shared<All>();
    auto gone = std::make_shared<std::promise<void>>();
    all->cell = connect(node);
    all->session = all->cell->open_session({.ttl = 2s, .on_lost = [all, gone](const Error&) {
                                              all->complete.get_future().wait();
                                              all->grant.reset();
                                              all->session.reset();
                                              all->cell.reset();
                                              gone->set_value();
                                            }});
    all->grant = all->session->lock("a").acquire(5s);
    all->complete.set_value();
    node.freeze();
    auto future = gone->get_future();
    all.reset();
    CHECK(future.wait_for(10s) == std::future_status::ready);
    node.thaw();
  }
  SUBCASE("all in the callback of an acquire") {
    auto done = std::make_shared<std::promise<bool>>();
    auto cell = std::make_shared<std::optional<Cell>>(connect(node));
    auto session = std::make_shared<std::optional<Session>>((*cell)->open_session());
    (*session)->lock("a").acquire_async(5s, [=](std::optional<Grant> grant, const Error*) {
      bool granted = grant.has_value();
      grant.reset();
      session->reset();
      cell->reset();
      done->set_value(granted);
    });
    CHECK(done->get_future().get());
  }
  SUBCASE("while an acquire waits at the cell and another behind it") {
    Cell cell = connect(node);
    auto holder = cell.open_session().lock("a").acquire(5s);
    std::atomic<int> ended{0};
    {
      Lock lock = cell.open_session().lock("a");
      for (int i = 0; i < 2; ++i) {
        lock.acquire_async(std::nullopt, [&](std::optional<Grant>, const Error*) { ++ended; });
      }
    }
    CHECK(until([&] { return waiters(node) == 2; }));  // they go on
    cell.close();
    CHECK(ended == 2);
  }
  // All of it was given back.
  Cell cell = connect(node);
  CHECK(cell.open_session().lock("a").acquire(5s).has_value());
}

TEST_CASE("library: closing a cell ends every call under way, from whatever thread it comes") {
  // Why: a call that never comes back is the worst of all answers.
  TestNode node;
  for (int round = 0; round < 20; ++round) {
    Cell cell = connect(node);
    Session session = cell.open_session();
    std::vector<std::unique_ptr<Background<int>>> callers;
    std::atomic<bool> ready{false};
    for (int i = 0; i < 4; ++i) {
      callers.push_back(std::make_unique<Background<int>>([&ready, cell, session]() mutable {
        int calls = 0;
        for (; !failure([&] { session.renew(); }); ++calls) ready = true;
        failure([&] { (void)session.lock("a").acquire(); });
        failure([&] { cell.status(); });
        failure([&] { session.close(); });
        return calls;
      }));
    }
    REQUIRE(until([&] { return ready.load(); }));
    if (round % 2 == 0) {
      // From the cell's own thread, and twice at once.
      session.renew_async([cell](const Error*) mutable { cell.close(); });
      cell.close();
    } else {
      Background<bool> second([cell]() mutable {
        cell.close();
        return true;
      });
      cell.close();
      CHECK(second.get());
    }
    for (auto& caller : callers) CHECK(caller->get() >= 0);
    CHECK_FALSE(session.alive());
    session.close();  // was closed with the cell
    CHECK(failure([&] { session.renew(); }).has_value());
    CHECK(failure([&] { cell.open_session(); }) == Code::cancelled);
  }
}

TEST_CASE("library: a grant's loss is told to its owner, and to nobody after a release") {
  // Why: on_lost ends work; a false one ends the wrong work.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session({.ttl = 2s});
  std::atomic<int> kept_told{0};
  std::atomic<int> released_told{0};
  auto kept = session.lock("kept").acquire(5s);
  auto released = session.lock("released").acquire(5s);
  REQUIRE(kept.has_value());
  REQUIRE(released.has_value());
  kept->on_lost([&](const Error& why) { kept_told += why.code() == Code::lease_lost; });
  released->on_lost([&](const Error&) { ++released_told; });
  released->release();
  node.freeze();
  CHECK(until([&] { return kept_told == 1; }));
  std::promise<Code> late;  // who asks after it hears at once
  kept->on_lost([&](const Error& why) { late.set_value(why.code()); });
  CHECK(late.get_future().get() == Code::lock_lost);
  CHECK(released_told == 0);
  node.thaw();
}

TEST_CASE("library: a forked child holds nothing, is told so, and exits in peace") {
  // Why: two processes with one client identity would answer for each other's numbers.
  TestNode node;
  Cell cell = connect(node);
  Session session = cell.open_session();
  Lock lock = session.lock("a");
  auto grant = lock.acquire(5s);
  REQUIRE(grant.has_value());
  const pid_t child = fork();
  if (child == 0) {
    bool right = !grant->held() && !lock.held() && !session.alive() && grant->remaining() == 0ns;
    right = right && failure([&] { (void)lock.acquire(1s); }) == Code::forked;
    right = right && failure([&] { grant->release(); }) == Code::forked;
    right = right && failure([&] { grant->release_async(nullptr); }) == Code::forked;
    right = right && failure([&] { session.renew(); }) == Code::forked;
    right = right && failure([&] { session.close(); }) == Code::forked;
    right = right && failure([&] { cell.status(); }) == Code::forked;
    right = right && failure([&] { cell.renew_lease("1"); }) == Code::forked;
    right = right && failure([&] { cell.close(); }) == Code::forked;
    grant.reset();
    { auto dropped = std::make_unique<Session>(std::move(session)); }
    _exit(right ? 0 : 1);
  }
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(WIFEXITED(status));
  CHECK(WEXITSTATUS(status) == 0);
  CHECK(grant->held());
  grant->release();
}

TEST_CASE("library: without descriptors for its thread a call fails, and a later one works") {
  // Why: a library must not end the program that uses it.
  TestNode node;
  // The node lives in this process, and opens a file for its first write.
  while (!node.ask([](const node::Node& asked) { return asked.active(); })) {
    std::this_thread::sleep_for(1ms);
  }
  node.freeze();
  Cell cell = connect(node);
  rlimit before{};
  REQUIRE(getrlimit(RLIMIT_NOFILE, &before) == 0);
  // Two are left: UndefinedBehaviorSanitizer needs a pipe to check an exception's type.
  int lowest[2] = {};
  REQUIRE(pipe(lowest) == 0);
  for (const int fd : lowest) close(fd);
  const rlimit few{static_cast<rlim_t>(lowest[1]) + 1, before.rlim_max};
  REQUIRE(setrlimit(RLIMIT_NOFILE, &few) == 0);
  const std::optional<Code> failed = failure([&] { cell.open_session(); });
  REQUIRE(setrlimit(RLIMIT_NOFILE, &before) == 0);
  node.thaw();
  CHECK(failed == Code::resource_exhausted);
  CHECK(cell.open_session().alive());
}

TEST_CASE("library: the locks with waiters are listed by name, also if they fill many pages") {
  TestNode node;
  Cell cell = connect(node);
  Session holder = cell.open_session({.ttl = 10min});
  Session waiter = cell.open_session({.ttl = 10min});
  std::vector<std::optional<Grant>> grants;
  grants.push_back(holder.lock("w/idle").acquire());
  std::vector<std::string> names;
  for (const size_t count : {size_t{3}, base::kMaxListedRows + 1}) {
    while (names.size() < count) {  // the oldest wait has the last name
      names.insert(names.begin(), "w/" + std::to_string(9999 - names.size()));
      grants.push_back(holder.lock(names.front()).acquire());
      waiter.lock(names.front()).acquire_async({}, [](auto, const Error*) {});
    }
    REQUIRE(until([&] { return waiters(node) == count; }));
    std::vector<std::string> listed;
    for (const LockInfo& lock : cell.waited_locks("w/")) listed.push_back(lock.name);
    CHECK(listed == names);
  }
  CHECK(cell.waited_locks("other/").empty());
  waiter.close();
  holder.close();
}

}  // namespace holdfast

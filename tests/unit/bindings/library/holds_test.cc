// What a program does with a hold besides releasing it, and several at once, over a real node.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

struct HoldsTest {
  TestNode node;
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}});
  Session session = cell.open_session();
  Session other = cell.open_session();
};

}  // namespace

TEST_CASE_FIXTURE(HoldsTest, "holds: an upgrade has a new token, a downgrade lets others in") {
  Lock lock = session.shared_lock("a");
  auto grant = lock.acquire(5s);
  REQUIRE(grant.has_value());
  CHECK(grant->lock() == "a");
  CHECK(lock.mode() == Mode::shared);
  const uint64_t shared = grant->token();
  CHECK(grant->upgrade(5s));
  CHECK(grant->mode() == Mode::exclusive);
  CHECK(grant->token() > shared);
  CHECK_FALSE(other.shared_lock("a").try_acquire().has_value());
  const uint64_t exclusive = grant->token();
  grant->downgrade();
  CHECK(grant->mode() == Mode::shared);
  CHECK(grant->token() == exclusive);
  auto reader = other.shared_lock("a").try_acquire();
  REQUIRE(reader.has_value());
  CHECK_FALSE(grant->convert(Mode::protected_write, 20ms));  // the reader is in the way
  CHECK(grant->mode() == Mode::shared);
  CHECK(lock.info().holders.size() == 2);
}

TEST_CASE_FIXTURE(HoldsTest, "holds: one dropped during its upgrade is not in its thread's way") {
  const auto reader = other.shared_lock("a").acquire(5s);
  auto grant = session.shared_lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  node.freeze();  // so the next acquire begins before the upgrade has ended
  grant->convert_async(Mode::exclusive, {}, [](auto, const Error*) {});
  grant.reset();
  std::promise<std::string> outcome;
  auto report = [&](auto, const Error* error) { outcome.set_value(error ? error->what() : ""); };
  session.lock("a").acquire_async(1s, report, Agent::this_thread());
  node.thaw();
  CHECK(outcome.get_future().get() == "");
}

TEST_CASE_FIXTURE(HoldsTest, "holds: a thread that was refused doesn't hold a shared object") {
  Lock lock = session.lock("a");
  const auto grant = lock.acquire(5s);
  CHECK(Background<bool>([&] { return lock.held(); }).get());  // it may be the holder's helper
  CHECK_FALSE(
      Background<bool>([&] { return lock.try_acquire().has_value() || lock.held(); }).get());
  CHECK(lock.held());
}

TEST_CASE_FIXTURE(HoldsTest, "holds: one is lost at its max_hold, and given back if so wished") {
  // Why: `lockctl run --max-hold` must keep the lock while its command outlives the KILL.
  auto kept = session.lock("kept", {.max_hold = 10ms, .release_by_hand = true}).acquire(5s);
  REQUIRE(kept.has_value());
  auto freed = session.lock("freed", {.max_hold = 20ms}).acquire(5s);
  REQUIRE(freed.has_value());
  CHECK(other.lock("freed").acquire(30s).has_value());
  CHECK_FALSE(freed->held());
  CHECK_FALSE(kept->held());
  CHECK_FALSE(other.lock("kept").try_acquire().has_value());
  kept->release();
  CHECK(other.lock("kept").try_acquire().has_value());
}

TEST_CASE_FIXTURE(HoldsTest, "holds: a release after max_hold fails, also before its timer") {
  // Why: held() goes by the clock. Whoever saw it false was told by release() that all went well.
  std::promise<std::optional<Code>> told;
  Lock lock = session.lock("a", {.max_hold = 20ms});
  lock.acquire_async(5s, [&told](std::optional<Grant> grant, const Error* error) {
    if (!grant) return told.set_value(error != nullptr ? error->code() : Code::timeout);
    while (grant->held()) continue;  // on the cell's thread: no timer fires meanwhile
    grant->release_async([&told](const Error* failed) {
      told.set_value(failed != nullptr ? std::optional(failed->code()) : std::nullopt);
    });
  });
  CHECK(told.get_future().get() == Code::lock_lost);
  CHECK(other.lock("a").acquire(30s).has_value());
}

TEST_CASE_FIXTURE(HoldsTest, "holds: they outlast a change of their session's TTL") {
  auto grant = session.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  session.set_ttl(1h);
  CHECK(session.ttl() == 1h);
  CHECK(cell.lease(session.lease()).ttl == 1h);
  CHECK(grant->remaining() > 30min);
  session.set_ttl(1min);
  CHECK(grant->remaining() <= 1min);
  CHECK(grant->held());
}

TEST_CASE_FIXTURE(HoldsTest, "holds: a guard lets a transaction through as long as it is held") {
  auto grant = session.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  const Compare guard = grant->guard();
  CHECK(cell.txn({guard}, {TxnOp::put("k", "1")}).succeeded);
  grant->release();
  CHECK_FALSE(cell.txn({guard}, {TxnOp::put("k", "2")}).succeeded);
  CHECK(cell.get("k")->value == "1");

  std::promise<std::optional<bool>> removed;
  cell.remove_async(
      "k", [&](std::optional<bool> was_there, const Error*) { removed.set_value(was_there); });
  CHECK(removed.get_future().get() == true);
  CHECK_FALSE(cell.get("k").has_value());
}

TEST_CASE_FIXTURE(HoldsTest, "holds: several locks are acquired all at once or not at all") {
  auto taken = other.semaphore("b", 3, 2).acquire(5s);
  REQUIRE(taken.has_value());
  const LockWish two{.name = "b", .options = {.capacity = 3, .permits = 2}};
  CHECK_FALSE(session.acquire_all({{.name = "a"}, two}, 20ms).has_value());
  CHECK_FALSE(session.lock("a").locked());
  taken->release();
  const auto grants = session.acquire_all({{.name = "a"}, two}, 5s);
  REQUIRE(grants.has_value());
  REQUIRE(grants->size() == 2);
  CHECK(grants->at(0).lock() == "a");
  CHECK(grants->at(1).lock() == "b");
}

TEST_CASE_FIXTURE(HoldsTest, "holds: the history is read in pages, by callback as well") {
  session.lock("a").acquire(5s)->release();
  std::promise<std::optional<EventsPage>> told;
  cell.events_async({.name = "a", .exact = true, .limit = 1},
                    [&](std::optional<EventsPage> page, const Error*) { told.set_value(page); });
  const auto page = told.get_future().get();
  REQUIRE(page.has_value());
  REQUIRE(page->events.size() == 1);
  CHECK(page->events[0].type == "grant");
  CHECK(page->upto < page->revision);  // there is more
}

TEST_CASE_FIXTURE(HoldsTest, "holds: a suspended session resumes with its grant") {
  std::promise<void> suspended, resumed;
  Session riding = cell.open_session({.ttl = 2s, .renew_by_hand = true, .ride_out = 1min});
  riding.on_suspended([&] { suspended.set_value(); });
  riding.on_resumed([&] { resumed.set_value(); });
  auto grant = riding.lock("a").acquire(5s);
  REQUIRE(grant.has_value());
  node.freeze();
  suspended.get_future().wait();
  CHECK(riding.suspended());
  CHECK_FALSE(riding.over());
  CHECK_FALSE(grant->held());
  CHECK_FALSE(grant->over());
  CHECK_FALSE(grant->wait_held(10ms));
  std::promise<bool> held;
  grant->wait_held_async(1min, [&](std::optional<bool> is_held, const Error*) {
    held.set_value(is_held.value_or(false));
  });
  node.thaw();
  riding.set_ttl(1min);
  resumed.get_future().wait();
  CHECK(held.get_future().get());
  CHECK(cell.verify("a", grant->token()));
  grant->release();
  CHECK(grant->over());
  CHECK_THROWS_AS(grant->wait_held(), Error);
}

TEST_CASE_FIXTURE(HoldsTest, "holds: a session renews as often as asked, and leaves its note") {
  std::atomic<int> renewals = 0;
  std::promise<void> often;
  Session slow = cell.open_session({.ttl = 1h, .on_renewed = [&](Deadline) {
                                      if (++renewals == 3) often.set_value();
                                    }});
  CHECK_THROWS_AS(slow.renew_every(0ms), Error);
  slow.renew_every(10ms);
  CHECK_THROWS_AS(slow.set_stop_margin(-1ms), Error);
  slow.set_stop_margin(1s);
  often.get_future().wait();
  CHECK_THROWS_AS(slow.set_end_note(std::string(1025, 'x')), Error);
  slow.set_end_note("all went well");
  slow.lock("a").acquire(5s).value().release();
  CHECK(cell.history({.name = "a"}).back().note == "all went well");
  slow.close();
}

}  // namespace holdfast

// Callbacks whose handles are gone, empty callbacks, and other odd arguments, over a real node.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <utility>

#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

struct CallbacksTest {
  // For a callback: keeps the cell's thread until the test has done something.
  void stall() {
    stalled.set_value();
    go_on.get_future().wait();
  }
  template <class Act>
  void while_stalled(Act act) {
    REQUIRE(stalled.get_future().wait_for(30s) == std::future_status::ready);
    act();
    go_on.set_value();
    cell.close();  // waits for the thread
  }
  auto counting() {
    return [this](const auto&...) { ++calls; };
  }

  std::promise<void> stalled, go_on;
  std::atomic<int> calls = 0;
  TestNode node;
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}});
};

}  // namespace

TEST_CASE_FIXTURE(CallbacksTest, "callbacks: on_lost doesn't begin once its grant is given up") {
  Session session = cell.open_session({.on_lost = [this](const Error&) { stall(); }});
  auto kept = session.lock("kept").acquire();
  auto destroyed = session.lock("destroyed").acquire();
  auto released = session.lock("released").acquire();
  for (auto* grant : {&kept, &destroyed, &released}) (*grant)->on_lost(counting());
  cell.get("the callbacks are set by now");
  Cell::connect({.endpoints = {node.endpoint()}}).close_lease(session.lease());
  session.renew_async({});
  while_stalled([&] {
    destroyed.reset();
    released->release_async({});
  });
  CHECK(calls == 1);
}

TEST_CASE_FIXTURE(CallbacksTest, "callbacks: a watch's end with its last copy") {
  std::optional first = cell.watch_each("k/", [this](const Event&) {
    if (++calls == 1) stall();
  });
  std::optional second = cell.watch_each("k/", counting(), {}, false, counting());
  std::optional third = cell.watch("k/");
  third->when_ready(counting());
  std::optional original = cell.watch_each("k/", counting());
  const Watch copy = *original;
  original.reset();
  cell.txn_async({}, {TxnOp::put("k/a", ""), TxnOp::put("k/b", "")}, {}, {});
  while_stalled([&] {
    first.reset();
    second.reset();
    third.reset();
  });
  CHECK(calls == 3);  // one of the first watch, and two of the copy
}

TEST_CASE_FIXTURE(CallbacksTest, "callbacks: on_end doesn't follow the end of its watch") {
  const Watch first = cell.watch_each("k", {}, {}, false, [this](const Error&) { stall(); });
  std::optional dropped = cell.watch_each("k", {}, {}, false, counting());
  Watch closed = cell.watch_each("k", {}, {}, false, counting());
  cell.get_async("k", {}, [this](auto, auto) { cell.close(); });
  while_stalled([&] {
    dropped.reset();
    closed.close();
  });
  CHECK(calls == 0);
}

TEST_CASE_FIXTURE(CallbacksTest, "callbacks: an empty one is ignored, and the call is made") {
  Session session = cell.open_session();
  auto grant = session.lock("a").acquire();
  Watch watch = cell.watch("k");
  watch.when_ready({});
  cell.observe("a").when_ready({});
  grant->on_lost({});
  grant->wait_held_async({}, {});
  grant->convert_async(Mode::shared, {}, {});
  session.lock("b").acquire_async({}, {});
  session.lock("b").info_async({});
  session.acquire_all_async({{"c"}}, {}, {});
  cell.open_session_async({}, {});
  cell.get_async("k", {}, {});
  cell.keys_async("", {}, {});
  cell.locks_async("", {});
  cell.leases_async({});
  cell.status_async({});
  cell.history_async({}, {});
  cell.observe_async("a", {});
  cell.watch_async("", 1, false, {});
  cell.watch_async("", {}, false, {});
  cell.undrain_async("x", {});
  cell.put_async("k", "v", {}, {});
  CHECK(watch.next(30s)->name == "k");
  CHECK(cell.read_history({}, {}) > 0);
  cell.read_snapshot({});
  cell.close_lease(session.lease());
  CHECK_THROWS_AS(session.renew(), Error);
  CHECK(grant->over());
  cell.close();
  cell.lock("d").acquire_async({}, {});
}

TEST_CASE_FIXTURE(CallbacksTest, "grants: a moved-from one holds nothing") {
  auto from = cell.lock("a").acquire();
  const Grant to = std::move(*from);
  CHECK_FALSE(from->held());
  CHECK(from->over());
  CHECK(from->remaining() == 0s);
  const std::function<void()> uses[] = {
      [&] { from->token(); },     [&] { from->mode(); },      [&] { from->lock(); },
      [&] { from->deadline(); },  [&] { from->guard(); },     [&] { from->permit_numbers(); },
      [&] { from->wait_held(); }, [&] { from->upgrade(); },   [&] { from->set_value(""); },
      [&] { from->hand_over(); }, [&] { from->on_lost({}); }, [&] { from->release_async({}); },
      [&] { from->release(); }};
  for (const auto& use : uses) CHECK_THROWS_WITH_AS(use(), doctest::Contains("moved"), Error);
  CHECK(to.held());
}

TEST_CASE_FIXTURE(CallbacksTest, "watch: the longest timeout waits, and the shortest doesn't") {
  Watch watch = cell.watch("a");
  Observer observer = cell.observe("a");
  observer.next();
  CHECK_FALSE(watch.next(nanoseconds::min()));
  CHECK_FALSE(observer.next(nanoseconds::min()));
  Background<bool> event([&] { return watch.next(nanoseconds::max()).has_value(); });
  Background<bool> term([&] { return observer.next(nanoseconds::max()).has_value(); });
  CHECK_FALSE(event.done_within(50ms));
  const auto grant = cell.lock("a", {.election = true}).acquire();
  CHECK(event.get());
  CHECK(term.get());
}

}  // namespace holdfast

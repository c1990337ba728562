// Watches, observers, the history and questions to the record, as C++ programs have them, over a
// real node.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "bindings/cpp/src/api/history_pages.h"
#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

struct WatchTest {
  TestNode node;
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}});
  Session session = cell.open_session();

  void use(const std::string& lock) { session.lock(lock).acquire()->release(); }
  static std::vector<std::string> kinds(Watch& watch, size_t count) {
    std::vector<std::string> found;
    while (found.size() < count) {
      const auto event = watch.next(10s);
      REQUIRE(event.has_value());
      found.push_back(event->type);
    }
    return found;
  }
};

using Kinds = std::vector<std::string>;

}  // namespace

TEST_CASE_FIXTURE(WatchTest, "watch: from now on, from a revision on, of one name or of a prefix") {
  use("a/b");
  Watch now = cell.watch("a/");
  Watch exact = cell.watch("a/b", 1, true);
  Watch everything = cell.watch("", 1);
  CHECK(kinds(exact, 2) == Kinds{"grant", "release"});
  CHECK(everything.next(10s)->type == "lease-open");
  use("a/c");
  CHECK(kinds(now, 2) == Kinds{"grant", "release"});
  CHECK_FALSE(exact.next(50ms).has_value());
  CHECK_FALSE(exact.closed());
}

TEST_CASE_FIXTURE(WatchTest,
                  "watch: close wakes who waits, twice is fine, the cell's end as well") {
  Watch watch = cell.watch("x");
  std::thread closer([watch]() mutable { watch.close(); });
  CHECK_FALSE(watch.next().has_value());
  closer.join();
  watch.close();
  CHECK(watch.closed());
  Watch other = cell.watch("x");
  std::thread ending([this] { cell.close(); });
  CHECK_FALSE(other.next().has_value());
  ending.join();
}

TEST_CASE_FIXTURE(WatchTest, "watch: callbacks get each event once, and may close their watch") {
  std::promise<void> done;
  std::vector<uint64_t> revisions;
  std::optional<Watch> watch;
  watch = cell.watch_each("x", [&](const Event& event) {
    revisions.push_back(event.revision);
    if (revisions.size() < 4) return;
    watch->close();
    done.set_value();
  });
  Watch beside = cell.watch("x");  // shares its feed
  for (int i = 0; i < 4; ++i) use("x");
  REQUIRE(done.get_future().wait_for(10s) == std::future_status::ready);
  CHECK(kinds(beside, 8).size() == 8);
  CHECK(revisions.size() == 4);
  for (size_t i = 1; i < revisions.size(); ++i) CHECK(revisions[i] > revisions[i - 1]);
}

TEST_CASE_FIXTURE(WatchTest, "watch: it goes on where it was when the node comes back") {
  Watch watch = cell.watch("x");
  use("x");
  CHECK(kinds(watch, 2) == Kinds{"grant", "release"});
  const uint64_t before = watch.revision();
  node.stop();
  node.start();
  use("x");
  CHECK(kinds(watch, 2) == Kinds{"grant", "release"});
  CHECK(watch.revision() > before);
}

TEST_CASE_FIXTURE(WatchTest, "watch: a slow reader gets the rest from the cell, in order") {
  Watch slow = cell.watch("x");
  Watch quick = cell.watch("x");
  constexpr size_t kRounds = 2100;  // more events than a reader's queue takes
  for (size_t i = 0; i < kRounds; ++i) {
    use("x");
    while (quick.next(0ns)) {
    }
  }
  uint64_t last = 0;
  for (size_t i = 0; i < 2 * kRounds; ++i) {
    const auto event = slow.next(10s);
    REQUIRE(event.has_value());
    REQUIRE(event->revision > last);
    last = event->revision;
  }
  CHECK_FALSE(slow.next(50ms).has_value());
}

TEST_CASE_FIXTURE(WatchTest, "watch: events and transactions that are larger than a page arrive") {
  std::vector<std::pair<std::string, size_t>> written;
  for (const size_t bytes : {10, 60'000, 60'000, 10, 20'000, 20'000, 10, 60'000}) {
    written.emplace_back("k/" + std::to_string(written.size()), bytes);
  }
  Watch live = cell.watch("k/");
  std::vector<TxnOp> puts;
  for (const auto& [key, bytes] : written) puts.push_back(TxnOp::put(key, std::string(bytes, 'x')));
  cell.txn({}, puts);
  const auto check = [&](Watch watch) {
    for (const auto& [key, bytes] : written) {
      const auto event = watch.next(10s);
      REQUIRE(event.has_value());
      CHECK(event->name == key);
      CHECK(event->value.size() == bytes);
    }
    CHECK_FALSE(watch.next(50ms).has_value());
  };
  check(live);
  node.stop();
  node.start();
  check(cell.watch("k/", 1));
}

TEST_CASE_FIXTURE(WatchTest, "history: page by page it is what a watch told") {
  Watch watch = cell.watch("h");
  for (int i = 0; i < 10; ++i) use("h");
  std::vector<uint64_t> told;
  while (told.size() < 20) told.push_back(watch.next(10s)->revision);
  EventsQuery query{.name = "h", .exact = true, .limit = 3};
  std::vector<uint64_t> found;
  for (const Event& event : cell.history(query)) found.push_back(event.revision);
  CHECK(found == told);
  CHECK(cell.events(query).events.size() == 3);
}

TEST_CASE("history: what goes before it is read is a gap, and nothing comes twice") {
  uint64_t oldest = 1;
  uint64_t newest = 10;
  const auto read = [&](const EventsQuery& query) {
    if (query.after != 0 && query.after + 1 < oldest) throw Error(Code::compacted, "gone");
    EventsPage page{.events = {}, .upto = 0, .revision = newest};
    for (uint64_t next = std::max(query.after + 1, oldest); page.events.size() < 3; ++next) {
      page.events.emplace_back().revision = page.upto = next;
    }
    oldest += 4;  // as others go on, the beginning is given up
    newest += 4;
    return page;
  };
  std::vector<uint64_t> told;
  int gaps = 0;
  const auto take = [&](const Event& event) { told.push_back(event.revision); };
  CHECK(detail::read_pages_of_history(read, {}, take, [&] { ++gaps; }) == 10);
  CHECK(told == std::vector<uint64_t>{1, 2, 3, 5, 6, 7, 9, 10});
  CHECK(gaps == 2);
  CHECK_THROWS_AS(detail::read_pages_of_history(read, {.after = 3}, take, {}), Error);
}

TEST_CASE_FIXTURE(WatchTest, "observe: leaders, their values, vacancies") {
  Observer seen = cell.observe("jobs");
  CHECK_FALSE(seen.next(10s)->leader.has_value());
  CHECK_FALSE(cell.leader("jobs").has_value());
  auto grant = session.election("jobs", "host-1").acquire();
  REQUIRE(grant.has_value());
  const auto first = seen.next(10s)->leader;
  REQUIRE(first.has_value());
  CHECK(first->value == "host-1");
  CHECK(first->token == grant->token());
  grant->set_value("host-1, ready");
  CHECK(seen.next(10s)->leader->value == "host-1, ready");
  CHECK(cell.leader("jobs")->value == "host-1, ready");
  grant->release();
  CHECK_FALSE(seen.next(10s)->leader.has_value());
}

TEST_CASE_FIXTURE(WatchTest,
                  "observe: a handover to a leader with a large value is not a vacancy") {
  Cell candidates = Cell::connect({.endpoints = {node.endpoint()}});
  Session first = candidates.open_session();
  Session second = candidates.open_session();
  const std::string large(60'000, 'x');
  auto grant = first.election("jobs", "first").acquire();
  auto next =
      std::async(std::launch::async, [&] { return second.election("jobs", large).acquire(); });
  while (cell.describe("jobs").waiters.empty()) std::this_thread::yield();

  const Watch same_name = cell.watch("jobs", std::nullopt, true);
  Observer seen = cell.observe("jobs");
  CHECK(seen.next(10s)->leader->value == "first");
  // Keeps a second page from arriving until the first has been read.
  std::promise<void> read;
  seen.when_ready([was_read = read.get_future().share()] { was_read.wait_for(10s); });
  grant->release();
  const auto leader = seen.next(10s)->leader;
  read.set_value();
  REQUIRE(leader.has_value());
  CHECK(leader->value == large);
}

TEST_CASE_FIXTURE(WatchTest, "observe: only an election has a leader") {
  Observer seen = cell.observe("jobs");
  CHECK_FALSE(seen.next(10s)->leader.has_value());
  for (Lock other :
       {session.lock("jobs"), session.shared_lock("jobs"), session.semaphore("jobs", 2)}) {
    auto grant = other.acquire();
    CHECK_FALSE(cell.leader("jobs").has_value());
    CHECK_FALSE(cell.observe("jobs").next(10s)->leader.has_value());
    CHECK_FALSE(seen.next(100ms).has_value());
    grant->release();
  }
  for (int i = 0; i < 20; ++i) use("jobs");
  const auto term = session.election("jobs", "host-1").acquire();
  auto leader = seen.next(10s)->leader;
  REQUIRE(leader.has_value());
  CHECK(leader->token == term->token());
}

TEST_CASE_FIXTURE(WatchTest, "observe: a brief term that has a value is not skipped") {
  Observer seen = cell.observe("jobs");
  CHECK_FALSE(seen.next(10s)->leader.has_value());
  for (int i = 0; i < 20; ++i) session.election("jobs", std::to_string(i)).acquire()->release();
  for (int i = 0; i < 20; ++i) {
    auto leader = seen.next(10s).value().leader;
    if (!leader) leader = seen.next(10s).value().leader;  // after a vacancy
    CHECK(leader.value().value == std::to_string(i));
  }
}

TEST_CASE_FIXTURE(WatchTest, "why: in words, and as a tree") {
  CHECK(cell.why("x").blockers.empty());
  Session other = cell.open_session({.reason = "the month's end"});
  auto grant = other.lock("x").acquire();
  const Why why = cell.why("x");
  REQUIRE(why.blockers.size() == 1);
  CHECK(why.blockers[0].kind == "holder");
  CHECK(why.blockers[0].token == grant->token());
  CHECK(why.text.find("the month's end") != std::string::npos);
  CHECK(cell.why_lease(session.lease()).blockers.empty());
}

TEST_CASE_FIXTURE(WatchTest, "sql: rows of the record") {
  const SqlRows rows = cell.sql("SELECT 7 AS n, 'x' AS t");
  CHECK(rows.columns == std::vector<std::string>{"n", "t"});
  REQUIRE(rows.rows.size() == 1);
  CHECK(rows.rows[0][0] == SqlValue(int64_t{7}));
  CHECK(rows.rows[0][1] == SqlValue("x"));
  try {
    cell.sql("DELETE FROM lease");
    FAIL("it was carried out");
  } catch (const Error& error) {
    CHECK(error.code() == Code::permission_denied);
  }
}

}  // namespace holdfast

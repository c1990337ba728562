// Cell::on_log() and loss_cause(), over a real node.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <chrono>
#include <condition_variable>
#include <future>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <vector>

#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

// A log callback that can be made to block.
class Collector {
 public:
  void add(LogLevel level, std::string_view text) {
    std::unique_lock lock(mutex_);
    records_.emplace_back(level, text);
    changed_.notify_all();
    changed_.wait(lock, [this] { return !is_blocked_; });
  }
  void set_blocked(bool is_blocked) {
    const std::lock_guard lock(mutex_);
    is_blocked_ = is_blocked;
    changed_.notify_all();
  }
  // Returns all records, once one of them contains these words.
  std::vector<std::pair<LogLevel, std::string>> wait_for(std::string_view words) {
    std::unique_lock lock(mutex_);
    REQUIRE(changed_.wait_for(lock, 60s, [&] {
      return std::ranges::any_of(
          records_, [&](const auto& each) { return each.second.find(words) != std::string::npos; });
    }));
    return records_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<std::pair<LogLevel, std::string>> records_;
  bool is_blocked_ = false;
};

struct LogTest {
  ~LogTest() { collector->set_blocked(false); }
  void collect(LogLevel level) {
    cell.on_log(level,
                [own = collector](LogLevel of, std::string_view text) { own->add(of, text); });
  }
  // Each of these grants is lost a millisecond after it was acquired.
  void lose_grants(const std::string& name, int count) {
    Session session = cell.open_session();
    std::vector<Grant> grants;
    for (int i = 0; i < count;) {
      std::vector<LockWish> wishes;
      for (; i < count && wishes.size() < 64; ++i) {
        wishes.push_back({name + std::to_string(i), {.max_hold = 1ms}});
      }
      for (auto granted = session.acquire_all(wishes); Grant & grant : *granted) {
        grants.push_back(std::move(grant));
      }
    }
    while (grants.back().loss_cause().empty()) std::this_thread::yield();
  }

  TestNode node;
  std::shared_ptr<Collector> collector = std::make_shared<Collector>();
  Cell cell = Cell::connect({.endpoints = {node.endpoint()}, .request_timeout = 60s});
};

}  // namespace

TEST_CASE_FIXTURE(LogTest, "log: the callback gets the records of its level and above") {
  collect(LogLevel::warning);
  lose_grants("job", 1);
  const auto records = collector->wait_for("max_hold");
  REQUIRE(records.size() == 1);
  CHECK(records[0].first == LogLevel::warning);
  CHECK(records[0].second.starts_with("lost 'job0' with token "));
}

TEST_CASE_FIXTURE(LogTest, "log: a blocked callback delays no loss, and drops are counted") {
  constexpr int kLosses = 1100;
  collector->set_blocked(true);
  collect(LogLevel::warning);
  lose_grants("first", 1);
  collector->wait_for("first0");
  lose_grants("job", kLosses);

  std::promise<void> told;
  auto grant = cell.lock("told", {.max_hold = 50ms}).acquire();
  grant->on_lost([&](const Error&) { told.set_value(); });
  REQUIRE(told.get_future().wait_for(60s) == std::future_status::ready);

  collector->set_blocked(false);
  const auto records = collector->wait_for("dropped");
  CHECK(records.size() == 1 + 1000 + 1);
  // The last loss is a warning too if it came before its callback was set.
  CHECK((records.back().second.starts_with("dropped 100 log records") ||
         records.back().second.starts_with("dropped 101 log records")));
}

TEST_CASE_FIXTURE(LogTest, "log: close() doesn't wait for a blocked callback, and ends the log") {
  collector->set_blocked(true);
  collect(LogLevel::warning);
  lose_grants("job", 3);
  collector->wait_for("job0");
  cell.close();
  const std::weak_ptr<Collector> weak = collector;
  collector->set_blocked(false);
  while (weak.use_count() > 1) std::this_thread::yield();  // until the callback is destroyed
  CHECK(collector->wait_for("job0").size() == 1);
}

TEST_CASE_FIXTURE(LogTest, "log: the callback may throw, and may make calls that wait") {
  cell.on_log(LogLevel::warning, [this](LogLevel level, std::string_view text) {
    cell.put("last", std::string(text));
    collector->add(level, text);
    throw std::runtime_error("the logger has failed");
  });
  lose_grants("job", 2);
  collector->wait_for("job1");
  CHECK(cell.get("last")->value.starts_with("lost 'job1'"));
  cell.close();
}

TEST_CASE_FIXTURE(LogTest, "log: a callback that blocks the cell's thread is named as a cause") {
  Session session = cell.open_session({.ttl = 4s});
  cell.describe_async("job", [&](const auto&...) {
    while (session.alive()) std::this_thread::sleep_for(10ms);
  });
  while (session.alive()) std::this_thread::sleep_for(10ms);
  cell.get("the callback has returned by now");
  CHECK(session.loss_cause().find("or a callback blocked the cell's thread") != std::string::npos);
}

TEST_CASE("log: a record is one line of printable text") {
  const auto collector = std::make_shared<Collector>();
  Cell cell = Cell::connect(
      {.endpoints = {"unix:/nowhere/\x1b[2J\xe2\x80\xae\xff\xc3\xa4"}, .request_timeout = 10ms});
  cell.on_log(LogLevel::debug,
              [collector](LogLevel level, std::string_view text) { collector->add(level, text); });
  CHECK_THROWS_AS(cell.get("key"), Error);
  collector->wait_for("connecting to unix:/nowhere/\\x1b[2J\\u202e\\xff\xc3\xa4");
}

TEST_CASE_FIXTURE(LogTest, "log: loss_cause() is empty until there is something to explain") {
  Session session = cell.open_session({.ttl = 60s});
  auto grant = session.lock("job").acquire();
  CHECK(session.loss_cause() == "");
  CHECK(grant->loss_cause() == "");
  Cell::connect({.endpoints = {node.endpoint()}}).close_lease(session.lease());
  session.renew_async({});
  while (grant->held()) std::this_thread::yield();
  CHECK(session.loss_cause().ends_with("(it expired or was closed)"));
  CHECK(grant->loss_cause() == session.loss_cause());
}

}  // namespace holdfast

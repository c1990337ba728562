// Cell::lock(): locks whose session the cell opens, and opens anew after a loss.
#include <doctest/doctest.h>
#include <holdfast/holdfast.h>

#include <chrono>
#include <future>
#include <optional>

#include "tests/unit/bindings/library/test_node.h"

namespace holdfast {

namespace {

using namespace std::chrono_literals;

struct CellLocksTest {
  using Waiting = std::future<std::optional<Grant>>;

  static std::optional<Code> code_of(Waiting waiting) {
    REQUIRE(waiting.wait_for(30s) == std::future_status::ready);
    try {
      waiting.get();
    } catch (const Error& error) {
      return error.code();
    }
    return std::nullopt;
  }
  Cell connect(milliseconds timeout = 5s) const {
    return Cell::connect({.endpoints = {node.endpoint()}, .request_timeout = timeout});
  }

  TestNode node;
};

}  // namespace

TEST_CASE_FIXTURE(CellLocksTest, "cell locks: one TTL has one session, from first use to the end") {
  Cell observer = connect();
  {
    Cell cell = connect();
    CHECK_THROWS_AS(cell.lock("a", {}, 1ms), Error);
    CHECK_THROWS_AS(cell.lock("a//b"), Error);
    CHECK_THROWS_AS(cell.semaphore("a", 0), Error);
    CHECK_FALSE(cell.lock("a").locked());
    CHECK(observer.leases().empty());
    cell.lock("a").acquire().value().release();
    const auto lease = observer.leases().at(0).lease;
    const auto read = cell.shared_lock("b").try_acquire();
    const auto seat = cell.semaphore("c", 3, 2, "", 20s).try_acquire();
    CHECK(read.value().deadline().remaining() > 0s);
    CHECK(observer.describe("b").holders.at(0).lease == lease);
    CHECK(observer.lease(observer.describe("c").holders.at(0).lease).ttl == 20s);
  }
  // The cell's own thread may drop the last handle, after the releases.
  const auto until = std::chrono::steady_clock::now() + 10s;
  while (!observer.leases().empty()) REQUIRE(std::chrono::steady_clock::now() < until);
}

TEST_CASE_FIXTURE(CellLocksTest, "cell locks: an outage loses the grant, and not the wait") {
  Lock lock = connect(300ms).lock("a", {}, 2s);
  Grant first = lock.acquire(30s).value();
  std::promise<void> lost;
  first.on_lost([&](const Error&) { lost.set_value(); });
  Waiting waiting = lock.acquire_async();
  node.stop();
  lost.get_future().wait();
  CHECK(code_of(lock.acquire_async(0s)) == Code::unavailable);
  CHECK(code_of(lock.acquire_async(10ms)) == Code::unavailable);
  node.start();
  const Grant second = waiting.get().value();
  CHECK(second.token() > first.token());
  CHECK_FALSE(first.held());
  CHECK_THROWS_AS(first.release(), Error);
  CHECK(lock.info().holders.at(0).token == second.token());
}

TEST_CASE_FIXTURE(CellLocksTest, "cell locks: a wait for the first session can end in three ways") {
  node.stop();
  Cell cell = connect(100ms);
  Lock lock = cell.lock("a");
  CHECK(code_of(lock.acquire_async()) == Code::unavailable);
  Waiting cancelled = lock.acquire_async(1h);
  lock.cancel();
  CHECK(code_of(std::move(cancelled)) == Code::cancelled);
  Waiting closed = lock.acquire_async(1h);
  cell.close();
  CHECK(code_of(std::move(closed)) == Code::lease_lost);
}

}  // namespace holdfast

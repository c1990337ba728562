// More holds than one batch ends, more waiters than it grants, and deadlocks among thousands.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/unit/lockcore/locks/table_fixture.h"

namespace holdfast::locks {
namespace {

struct LargeLease {
  TableFixture cell{.table = LockTable({.ends_per_batch = 2})};
  TestClient owner{cell}, other{cell};
  base::LeaseId lease = owner.open();

  LargeLease() {
    cell.lead(1);
    for (const char* lock : {"a", "b", "c", "d", "e"}) owner.acquired(lease, lock);
  }
  void next_slice() { cell.apply({{{}, AdvanceTime{cell.table.meta().leader}}}); }
};

}  // namespace

TEST_CASE_FIXTURE(LargeLease, "locks: a large lease ends at once, and its holds go in slices") {
  const uint64_t wait = other.queue(other.open(), "e");
  SUBCASE("closed") {
    CHECK(is<Done>(owner.send(CloseLease{lease})));
  }
  SUBCASE("expired") {
    cell.expire({lease});
  }
  CHECK(cell.applied.ended == std::vector{lease});
  CHECK(cell.table.counts().holds == 3);

  // Why: a restart in between must not bring it back to life with some of its holds gone.
  REQUIRE_FALSE(cell.table.restore(cell.table.rows()));
  CHECK(cell.table.lease(lease) == nullptr);
  CHECK(cell.table.counts().leases == 1);
  CHECK(code_of(owner.acquire(lease, "f")) == base::ErrorCode::kLeaseNotFound);
  CHECK(code_of(owner.send(CloseLease{lease})) == base::ErrorCode::kLeaseNotFound);

  next_slice();
  CHECK(cell.table.counts().holds == 1);
  next_slice();
  CHECK(is<Granted>(cell.answer_to(other.id, wait)));
  CHECK(cell.table.ended_leases().empty());
}

TEST_CASE_FIXTURE(LargeLease, "locks: below feature level 3 a large lease ends in one command") {
  cell.level = {2};
  owner.send(CloseLease{lease});
  CHECK(cell.table.counts().holds == 0);
}

TEST_CASE_FIXTURE(LargeLease, "locks: a long queue of readers is served in slices, in its order") {
  const base::LeaseId readers = other.open();
  for (uint64_t holder = 1; holder <= 7; ++holder) {
    other.queue(readers, "a", base::Mode::kShared, holder);
  }
  other.queue(readers, "a", base::Mode::kExclusive, 8);
  owner.release(lease, "a", cell.table.describe("a").holders.at(0).token);
  CHECK(cell.table.describe("a").holder_count == 3);

  REQUIRE_FALSE(cell.table.restore(cell.table.rows()));
  next_slice();
  CHECK(cell.table.describe("a").holder_count == 6);
  next_slice();
  CHECK_FALSE(cell.table.needs_slices());
  const LockInfo lock = cell.table.describe("a");
  CHECK(lock.waiter_count == 1);
  REQUIRE(lock.holders.size() == 7);
  CHECK(std::ranges::is_sorted(lock.holders, {}, &HolderInfo::holder));
}

TEST_CASE_FIXTURE(LargeLease, "locks: a description that is cut has the true counts") {
  const base::LeaseId waits = other.open();
  for (uint64_t holder = 1; holder <= 4; ++holder) {
    other.queue(waits, "a", base::Mode::kExclusive, holder);
  }
  const LockInfo lock = cell.table.describe("a", 1);
  CHECK(lock.waiters.size() == 1);
  CHECK(lock.waiter_count == 4);
  const auto info = cell.table.describe_lease(lease, 1);
  CHECK(info->holds.size() == 1);
  CHECK(info->hold_count == 5);
}

TEST_CASE("locks: a deadlock through a semaphore is found among 2000 workers, from level 3 on") {
  TableFixture cell;
  const LockRequest permit{"permits", base::Mode::kExclusive, 1, 1, base::LockKind::kSemaphore};
  TestClient boss(cell);
  const base::LeaseId of_boss = boss.open();
  REQUIRE(is<Granted>(boss.send(Acquire{of_boss, {1}, {1}, {permit}, true, ""})));
  for (int program = 0; program < 5; ++program) {
    TestClient workers(cell);
    const base::LeaseId lease = workers.open();
    std::vector<Command> commands;
    for (uint64_t agent = 1; agent <= 400; ++agent) {
      for (const LockRequest& lock : {LockRequest{"members", base::Mode::kShared}, permit}) {
        commands.push_back({{workers.id, ++workers.last_number, 2, {}},
                            Acquire{lease, {agent}, {agent}, {lock}, true, ""}});
      }
    }
    cell.apply(std::move(commands));
  }
  REQUIRE(cell.table.counts().waiters == 2000);
  const auto close_cycle = [&] {
    return boss.acquire(of_boss, "members", base::Mode::kExclusive, 1, true, {1});
  };
  CHECK(code_of(close_cycle()) == base::ErrorCode::kDeadlock);
  // Why: older builds give up here, and all nodes of a cell must answer alike.
  cell.level = {2};
  CHECK_FALSE(close_cycle().has_value());
}

}  // namespace holdfast::locks

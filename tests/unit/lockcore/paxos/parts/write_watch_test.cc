// WriteWatch: a hung disk, a slow one and an idle one, as the leader tells them apart.
#include "lockcore/paxos/consensus/write_watch.h"

#include <doctest/doctest.h>

#include "tests/unit/lockcore/paxos/parts/bench.h"

namespace holdfast::paxos::test {
namespace {

struct DiskBench : PartBench {
  // The member gets a write, which takes so long.
  void write(base::NodeId member, int64_t ms) {
    writes.note(member, {stored, /*owes=*/true}, now);
    pass(ms);
    writes.note(member, {++stored, /*owes=*/false}, now);
  }
  // Node 2 gets a write that is still under way after so long.
  DiskState after_owing_for(int64_t ms) {
    pass(1);
    const base::Instant asked_at = now;
    writes.note(kNode2, {stored, /*owes=*/true}, now);
    pass(ms);
    return writes.judge(kNode2, {stored, /*owes=*/true}, asked_at, now);
  }

  WriteWatch writes{members.self()};
  uint64_t stored = 1;
};

}  // namespace

TEST_CASE_FIXTURE(DiskBench, "write watch: an idle disk works, however old its last write is") {
  write(kNode2, 1);
  pass(3'600'000);
  CHECK(writes.judge(kNode2, {stored, /*owes=*/false}, now, now) == DiskState::kWorks);
  CHECK(after_owing_for(100) == DiskState::kUnknown);
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a fast disk is stalled after four seconds") {
  write(kNode2, 1);
  CHECK(after_owing_for(3'900) == DiskState::kUnknown);
  CHECK(after_owing_for(200) == DiskState::kStalled);
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a slow disk gets four times its last write") {
  SUBCASE("its own") {
    write(kNode2, 5'000);
  }
  SUBCASE("the leader's, if that is longer") {
    write(members.self(), 5'000);
  }
  CHECK(after_owing_for(19'900) == DiskState::kUnknown);
  CHECK(after_owing_for(200) == DiskState::kStalled);
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a new ballot goes by the write that a member reports") {
  const WriteWatch::Sample sample{stored, /*owes=*/true, base::Duration::from_ms(3'000)};
  writes.note(kNode2, sample, now);
  pass(11'900);
  CHECK(writes.judge(kNode2, sample, now, now) == DiskState::kUnknown);
  pass(200);
  CHECK(writes.judge(kNode2, sample, now, now) == DiskState::kStalled);
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a disk that is behind works if it makes progress") {
  const base::Instant asked_at = now;
  CHECK(after_owing_for(2'000) == DiskState::kUnknown);
  writes.note(kNode2, {++stored, /*owes=*/true}, now);
  pass(10);
  CHECK(writes.judge(kNode2, {stored, /*owes=*/true}, asked_at, now) == DiskState::kWorks);
  CHECK(writes.judge(kNode2, {stored, /*owes=*/true}, now, now) == DiskState::kUnknown);
}

TEST_CASE_FIXTURE(DiskBench, "write watch: the time in which a node is unreachable doesn't count") {
  CHECK(after_owing_for(60'000) == DiskState::kStalled);
  writes.forget(kNode2);
  CHECK(after_owing_for(100) == DiskState::kUnknown);
}

}  // namespace holdfast::paxos::test

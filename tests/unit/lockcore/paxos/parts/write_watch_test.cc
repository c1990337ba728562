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
  bool is_stalled_after(int64_t ms) {
    pass(1);
    writes.note(kNode2, {stored, /*owes=*/true}, now);
    pass(ms);
    return writes.is_stalled(kNode2, {stored, /*owes=*/true}, now);
  }

  WriteWatch writes{members.self()};
  uint64_t stored = 1;
};

}  // namespace

TEST_CASE_FIXTURE(DiskBench, "write watch: idle time doesn't count towards a stall") {
  write(kNode2, 1);
  pass(3'600'000);
  CHECK(!writes.is_stalled(kNode2, {stored, /*owes=*/false}, now));
  CHECK(!is_stalled_after(100));
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a fast disk is stalled after four seconds") {
  write(kNode2, 1);
  CHECK(!is_stalled_after(3'900));
  CHECK(is_stalled_after(200));
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a slow disk gets four times its last write") {
  SUBCASE("its own") {
    write(kNode2, 5'000);
  }
  SUBCASE("the leader's, if that is longer") {
    write(members.self(), 5'000);
  }
  CHECK(!is_stalled_after(19'900));
  CHECK(is_stalled_after(200));
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a new ballot goes by the write that a member reports") {
  const WriteWatch::Sample sample{stored, /*owes=*/true, base::Duration::from_ms(3'000)};
  writes.note(kNode2, sample, now);
  pass(11'900);
  CHECK(!writes.is_stalled(kNode2, sample, now));
  pass(200);
  CHECK(writes.is_stalled(kNode2, sample, now));
}

TEST_CASE_FIXTURE(DiskBench, "write watch: a disk that makes progress isn't stalled") {
  CHECK(!is_stalled_after(3'000));
  ++stored;
  CHECK(!is_stalled_after(3'000));
}

TEST_CASE_FIXTURE(DiskBench, "write watch: the time in which a node is unreachable doesn't count") {
  CHECK(is_stalled_after(60'000));
  writes.forget(kNode2);
  CHECK(!is_stalled_after(100));
}

}  // namespace holdfast::paxos::test

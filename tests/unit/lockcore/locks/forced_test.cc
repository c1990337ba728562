// A hold that was released by force keeps blocking others until its holder has stopped.
#include "tests/unit/lockcore/locks/table_fixture.h"

using namespace holdfast::locks;
using namespace holdfast::base;

namespace {

struct ForcedTest : TableFixture {
  TestClient a{*this}, b{*this}, admin{*this};
  LeaseId old = a.open(10'000), next = b.open();

  std::optional<Answer> force(Token token, bool now = false) {
    return admin.send(ForceRelease{"x", token, "stuck", "", now});
  }
  void pass(uint64_t ms) {
    cell_time_ms += ms;
    apply({{{}, AdvanceTime{{1, {1}}}}});
  }
  bool is_granted(uint64_t number) const { return is<Granted>(answer_to(b.id, number)); }
  LeaseId open_with_delay(uint64_t delay_ms) {
    return std::get<LeaseOpened>(*a.send(OpenLease{10'000, delay_ms, "", {}})).lease;
  }
  static std::optional<Answer> permit(TestClient& client, LeaseId lease, uint64_t holder) {
    const LockRequest request{"x", Mode::kExclusive, 1, 2, LockKind::kSemaphore};
    return client.send(Acquire{lease, HolderId{holder}, {}, {request}, false, ""});
  }
};

}  // namespace

TEST_CASE_FIXTURE(ForcedTest, "forced: the hold ends at once, and its wait ends in four ways") {
  const Token token = a.acquired(old, "x");
  const uint64_t waits = b.queue(next, "x");
  REQUIRE(is<Done>(force(token)));
  CHECK_FALSE(table.is_current("x", token));
  CHECK(table.describe("x").holders.empty());
  CHECK(table.describe_lease(old)->holds.empty());
  CHECK(table.lease(old)->losses == 1);
  CHECK_FALSE(is_granted(waits));
  pass(9'999);
  CHECK_FALSE(is_granted(waits));

  SUBCASE("the holder's release, which fails") {
    CHECK(code_of(a.release(old, "x", token)) == ErrorCode::kNotHeld);
  }
  SUBCASE("the end of its lease") {
    a.send(CloseLease{old});
  }
  SUBCASE("one TTL") {
    CHECK(table.next_delay_end() == cell_time_ms + 1);
    pass(1);
  }
  SUBCASE("an administrator") {
    CHECK(code_of(force(token)) == ErrorCode::kNotHeld);
    CHECK_FALSE(is_granted(waits));
    CHECK(is<Done>(force(token, true)));
  }
  CHECK(is_granted(waits));
  CHECK(table.counts().forced_holds == 0);
}

TEST_CASE_FIXTURE(ForcedTest, "forced: there is no wait with `now`, or below feature level 7") {
  bool now = false;
  SUBCASE("now") {
    now = true;
  }
  SUBCASE("level 6") {
    level = kEndNotesLevel;
  }
  const Token token = a.acquired(old, "x");
  const uint64_t waits = b.queue(next, "x");
  force(token, now);
  CHECK(is_granted(waits));
}

TEST_CASE_FIXTURE(ForcedTest, "forced: another lease's release doesn't end the wait") {
  const Token token = a.acquired(old, "x");
  force(token);
  CHECK(code_of(b.release(next, "x", token)) == ErrorCode::kNotHeld);
  CHECK(code_of(b.acquire(next, "x", Mode::kExclusive, 1, false)) == ErrorCode::kLockDelay);
}

TEST_CASE_FIXTURE(ForcedTest, "forced: each hold has its own wait, and blocks only conflicts") {
  const Token first = a.acquired(old, "x", Mode::kShared, 1);
  const Token second = a.acquired(old, "x", Mode::kShared, 2);
  force(first);
  force(second);
  b.release(next, "x", b.acquired(next, "x", Mode::kShared));
  const uint64_t waits = b.queue(next, "x");
  a.release(old, "x", second);
  CHECK_FALSE(is_granted(waits));
  a.release(old, "x", first);
  CHECK(is_granted(waits));
}

TEST_CASE_FIXTURE(ForcedTest, "forced: a lock-delay runs from the force, beside the wait") {
  const LeaseId careful = open_with_delay(5'000);
  const Token token = a.acquired(careful, "x");
  const uint64_t waits = b.queue(next, "x");
  force(token);
  SUBCASE("the holder stops first") {
    pass(1'000);
    a.release(careful, "x", token);
    pass(3'999);
  }
  SUBCASE("the delay ends first") {
    pass(9'999);
  }
  CHECK_FALSE(is_granted(waits));
  pass(1);
  CHECK(is_granted(waits));
}

TEST_CASE_FIXTURE(ForcedTest, "forced: a permit and its number stay taken, and count once") {
  const LeaseId careful = open_with_delay(5'000);
  const Token token = token_of(permit(a, careful, 1));
  force(token);
  CHECK(std::get<Granted>(*permit(b, next, 1)).permit_numbers.at(0) == std::vector<uint32_t>{1});
  pass(5'000);
  CHECK(code_of(permit(b, next, 2)) == ErrorCode::kLockDelay);
  a.release(careful, "x", token);
  CHECK(std::get<Granted>(*permit(b, next, 2)).permit_numbers.at(0) == std::vector<uint32_t>{0});
}

TEST_CASE_FIXTURE(ForcedTest, "forced: the wait is recorded, and explained") {
  const Token token = a.acquired(old, "x");
  force(token);
  REQUIRE_FALSE(table.restore(table.rows()).has_value());
  const Explanation why = table.explain_lock("x", 10);
  REQUIRE(why.blockers.size() == 1);
  CHECK(why.blockers[0].kind == Blocker::Kind::kDelay);
  CHECK(why.blockers[0].token == token);
  CHECK(why.blockers[0].lease == old);
  CHECK(why.blockers[0].until_cell_ms == cell_time_ms + 10'000);
  CHECK(table.describe("x").delay_until_ms == cell_time_ms + 10'000);
}

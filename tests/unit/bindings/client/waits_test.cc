// Crowds that wait for one lock, and the room that they leave for other calls.
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

namespace {

CallId wait_as(Script& s, Ref ref, SessionId session, uint64_t agent,
               std::optional<base::Duration> timeout = {}) {
  AcquireCall call{{session, {}}, {agent}, {{"l"}}, {}, {}, timeout, {}};
  return s.with([&](Effects& fx) { return s.core.acquire(ref, call, s.now, fx); });
}

}  // namespace

TEST_CASE("waits: the end of a crowd waits in the library, in order") {
  Script s({"a:1"}, 5000, 7, /*crowd=*/1);
  const SessionId session = s.open_session();
  wait_as(s, 2, session, 2);
  const CallId cancelled = wait_as(s, 3, session, 3);
  wait_as(s, 4, session, 4, base::Duration::from_ms(100));
  wait_as(s, 5, session, 5);
  wait_as(s, 6, session, 6);
  s.with([&](Effects& fx) { s.core.cancel(cancelled, s.now, fx); });
  s.advance(100);
  CHECK(s.failure(3) == Code::cancelled);
  CHECK(std::holds_alternative<NotAcquired>(s.outcome(4)));
  CHECK(s.count<locks::Acquire>() == 1);
  s.grant(900);
  CHECK(s.count<locks::Acquire>() == 1);
  CHECK(s.body<locks::Acquire>(s.find<locks::Acquire>()).agent == base::AgentId{5});
  s.advance(10'000);
  CHECK(s.failure(6) == Code::lease_lost);
}

TEST_CASE("waits: an agent that holds something passes the crowd, so that deadlocks are seen") {
  Script s({"a:1"}, 5000, 7, /*crowd=*/1);
  const SessionId session = s.open_session();
  s.hold(session, 900, {}, 9);
  wait_as(s, 2, session, 2);
  wait_as(s, 3, session, 3);
  wait_as(s, 4, session, 9);
  CHECK(s.count<locks::Acquire>() == 2);
}

TEST_CASE("waits: beside a crowd other calls wait for room at the cell") {
  // Why: the cell refused most of 100 puts while 1100 tasks waited for one lock.
  Script s({"a:1"}, 60'000);
  const SessionId session = s.open_session(60'000);
  for (Ref ref = 2; ref < 1102; ++ref) wait_as(s, ref, session, ref);
  constexpr size_t kRoom = base::kMaxAnswersPerClient - kCrowd;
  SUBCASE("puts") {
    for (Ref ref = 2000; ref < 2100; ++ref) {
      s.with([&](Effects& fx) { s.core.command(ref, locks::Txn{}, s.now, fx); });
    }
    for (int answers = 0; answers < 100; ++answers) {
      REQUIRE(s.count<locks::Txn>() <= kRoom);
      s.respond(s.find<locks::Txn>().request, locks::Answer(locks::TxnDone{}));
    }
    CHECK(s.completed(2099));
  }
  SUBCASE("acquires of free locks") {
    for (Ref ref = 2000; ref < 2100; ++ref) s.acquire(ref, session, {}, std::to_string(ref));
    for (uint64_t token = 1; token <= 100; ++token) {
      REQUIRE(s.count<locks::Acquire>() <= kCrowd + kRoom);
      s.grant(token);
    }
    CHECK(s.completed(2099));
  }
  SUBCASE("but not for ever, if no answer makes room") {
    for (Ref ref = 2000; ref < 2100; ++ref) s.acquire(ref, session, {}, std::to_string(ref));
    s.advance_with("a:1", kRoomPatience.ms_ceil());
    CHECK(s.count<locks::Acquire>() == kCrowd + 100);
  }
}

}  // namespace holdfast::client

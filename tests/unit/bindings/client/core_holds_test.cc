// Whether a grant is still held: its session, its max_hold, and losses by force.
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

namespace {

bool is_held(const Script& s, const std::shared_ptr<Hold>& hold) {
  return hold->left(s.now).ns > 0;
}

void answer_renewal(Script& s, std::vector<uint32_t> holds, std::vector<uint32_t> losses) {
  while (s.count<RenewRequest>() == 0) s.advance_with("a:1", 100);
  s.respond(s.find<RenewRequest>().request,
            RenewResponse{{true}, 0, std::move(holds), std::move(losses)});
}

void list_holds(Script& s, const std::vector<uint64_t>& tokens, uint64_t count) {
  LeaseInfo lease;
  for (const uint64_t token : tokens) lease.holds.emplace_back("l", token);
  lease.hold_count = count;
  s.respond(s.find<LeaseRequest>().request, lease);
}

void begin_upgrade(Script& s, Ref ref, const std::shared_ptr<Hold>& hold) {
  s.with([&](Effects& fx) { s.core.convert(ref, {.hold = hold}, s.now, fx); });
}

}  // namespace

TEST_CASE("holds: a hold is certain until its session's deadline, also without a timer") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900);
  const base::Instant deadline = s.core.session(session)->deadline;
  CHECK(hold->left(deadline - base::Duration{1}).ns == 1);
  CHECK(hold->left(deadline).ns == 0);
  answer_renewal(s, {1}, {0});
  CHECK(hold->left(deadline).ns > 0);
}

TEST_CASE("holds: a shorter TTL counts before the cell hears of it") {
  Script s;
  const SessionId session = s.open_session(60'000);
  const auto hold = s.hold(session, 900);
  s.with([&](Effects& fx) { s.core.set_ttl(2, session, 1000, s.now, fx); });
  CHECK(hold->left(s.now) == base::Duration::from_ms(980));
}

TEST_CASE("holds: a certainty that the program has ended isn't renewed") {
  // Why: close() ends it in the program's thread, while a renewal's answer may be on its way.
  Script s;
  const auto hold = s.hold(s.open_session(), 900);
  std::get<Opened>(s.outcome(1)).certainty->end();
  answer_renewal(s, {1}, {0});
  CHECK_FALSE(is_held(s, hold));
}

TEST_CASE("holds: at its max_hold a hold is lost, and goes back as overdue") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900, {.max_hold_ms = 100});
  CHECK(hold->left(s.now) == base::Duration::from_ms(100));
  s.advance(100);
  CHECK(s.events_of<HoldLost>() == 1);
  CHECK(s.body<locks::Release>(s.find<locks::Release>()).overdue);
  s.release(2, session, 900);
  CHECK(s.failure(2) == Code::lock_lost);
  CHECK(s.count<locks::Release>() == 1);
}

TEST_CASE("holds: a hold that is released by hand stays at the cell past its max_hold") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900, {.max_hold_ms = 100, .release_by_hand = true});
  s.advance(200);
  CHECK_FALSE(is_held(s, hold));
  CHECK(s.count<locks::Release>() == 0);
  s.release(2, session, 900);
  s.respond(s.find<locks::Release>().request, locks::Answer(locks::Done{{901}}));
  CHECK(std::holds_alternative<Done>(s.outcome(2)));
}

TEST_CASE("holds: a release is judged by when the program asked for it") {
  Script s;
  const auto hold = s.hold(s.open_session(), 900, {.max_hold_ms = 100});
  base::Instant asked_at = s.now;
  bool is_late = false;
  SUBCASE("in time, but the timer comes first") {
    hold->give_up();
    s.advance(200);
  }
  SUBCASE("late, but before the timer") {
    asked_at = s.now = s.now + base::Duration::from_ms(100);
    is_late = true;
  }
  s.with([&](Effects& fx) { s.core.release(2, *hold, asked_at, s.now, fx); });
  const auto release = s.find<locks::Release>();
  CHECK(s.body<locks::Release>(release).overdue == is_late);
  s.respond(release.request, locks::Answer(locks::Done{{901}}));
  CHECK(std::holds_alternative<Failure>(s.outcome(2)) == is_late);
  CHECK(s.events_of<HoldLost>() == 0);
}

TEST_CASE("holds: a loss that a renewal counts is traced to its hold") {
  Script s;
  const SessionId session = s.open_session();
  const auto taken = s.hold(session, 900);
  const auto left = s.hold(session, 901);
  SUBCASE("by the count of losses") {
    answer_renewal(s, {2}, {1});
    list_holds(s, {901, 902}, 2);
  }
  SUBCASE("by an older cell's count of holds") {
    answer_renewal(s, {1}, {});
    list_holds(s, {901}, 1);
  }
  SUBCASE("by a question of its own, if the list is cut") {
    answer_renewal(s, {2}, {1});
    list_holds(s, {901}, 2);
    CHECK(is_held(s, taken));
    s.respond(s.find<VerifyRequest>().request, Verified{false});
  }
  CHECK_FALSE(is_held(s, taken));
  CHECK(is_held(s, left));
  CHECK(s.events_of<HoldLost>() == 1);
}

TEST_CASE("holds: the cell is asked once for each new loss") {
  Script s;
  s.hold(s.open_session(), 900);
  answer_renewal(s, {1}, {1});
  list_holds(s, {900}, 1);
  answer_renewal(s, {1}, {1});
  CHECK(s.count<LeaseRequest>() == 0);
  answer_renewal(s, {1}, {2});
  CHECK(s.count<LeaseRequest>() == 1);
}

TEST_CASE("holds: an upgrade's new token is not taken for a loss") {
  Script s;
  const auto hold = s.hold(s.open_session(), 900);
  answer_renewal(s, {1}, {1});
  begin_upgrade(s, 2, hold);
  SUBCASE("the list comes first") {
    list_holds(s, {950}, 1);
    s.respond(s.find<locks::Convert>().request, locks::Answer(locks::Granted{{{950}}}));
  }
  SUBCASE("the token comes first") {
    s.respond(s.find<locks::Convert>().request, locks::Answer(locks::Granted{{{950}}}));
    list_holds(s, {950}, 1);
  }
  CHECK(is_held(s, hold));
  CHECK(hold->token() == base::Token{950});
}

TEST_CASE("holds: a release waits for the conversion, which may change the token") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900);
  begin_upgrade(s, 2, hold);
  s.release(3, session, 900);
  CHECK_FALSE(is_held(s, hold));
  CHECK(s.count<locks::Release>() == 0);
  SUBCASE("the conversion came through") {
    s.respond(s.find<locks::CancelWait>().request, locks::Answer(locks::Granted{{{950}}}));
    CHECK(s.body<locks::Release>(s.find<locks::Release>()).token == base::Token{950});
  }
  SUBCASE("the session is lost meanwhile") {
    s.advance(10'000);
    CHECK(s.failure(3) == Code::lock_lost);
  }
}

TEST_CASE("holds: a release says how the session ended") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900);
  Code expected = Code::lock_lost;
  SUBCASE("lost") {
    s.advance(10'000);
  }
  SUBCASE("closed") {
    s.with([&](Effects& fx) { s.core.close(0, {session, {}}, s.now, fx); });
    expected = Code::not_held;
  }
  CHECK_FALSE(is_held(s, hold));
  s.release(2, session, 900);
  CHECK(s.failure(2) == expected);
}

TEST_CASE("holds: an agent holds an object once, until it hands the grant over") {
  Script s;
  const SessionId session = s.open_session();
  const auto hold = s.hold(session, 900, {.object = 1}, 7);
  const auto acquire = [&](Ref ref, uint64_t agent, uint64_t object) {
    AcquireCall call{{session, {}}, {agent}, {{"l"}}, {}, {}, {}, {{.object = object}}};
    s.with([&](Effects& fx) { s.core.acquire(ref, call, s.now, fx); });
    return s.completed(ref) ? 0 : s.body<locks::Acquire>(s.find<locks::Acquire>()).agent.value;
  };
  acquire(2, 7, 1);
  CHECK(s.failure(2) == Code::already_held);
  s.core.hand_over(*hold, {8});
  // The cell has the hold under number 7, which is the receiver's now.
  const uint64_t giver = acquire(3, 7, 1);
  CHECK(giver != 0);
  CHECK(giver != 7);
  CHECK(acquire(4, 8, 2) == 7);
}

}  // namespace holdfast::client

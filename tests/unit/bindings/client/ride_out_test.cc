// A session that rides out an outage: suspended, resumed or lost (G12).
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

namespace {

// A session with a TTL of 10 s and one hold, which rides out for 60 s.
struct Riding : Script {
  Riding() {
    with([&](Effects& fx) {
      core.open(1, {.ttl_ms = 10'000, .ride_out = base::Duration::from_ms(60'000)}, now, fx);
    });
    settle_on("a:1");
    respond(find<locks::OpenLease>().request,
            locks::Answer(locks::LeaseOpened{{500}, 10'000, "secret"}));
    session = std::get<Opened>(outcome(1)).session;
    held = hold(session, 900);
  }

  bool is_held() const { return held->left(now).ns > 0; }
  // The leader is there, and answers no renewal.
  void wait_ms(int64_t ms) { advance_with("a:1", ms); }
  RequestId next_renewal() {
    std::erase_if(sent,
                  [](const Sent& one) { return std::holds_alternative<RenewRequest>(one.body); });
    while (count<RenewRequest>() == 0) wait_ms(50);
    return find<RenewRequest>().request;
  }
  void renew(uint32_t kept, uint32_t losses) {
    respond(next_renewal(), RenewResponse{{true}, 0, {kept}, {losses}});
  }

  SessionId session = 0;
  std::shared_ptr<Hold> held;
};

}  // namespace

TEST_CASE_FIXTURE(Riding, "ride-out: past its deadline a session is suspended, and later lost") {
  wait_ms(9'750);
  CHECK(events_of<Suspended>() == 0);
  wait_ms(100);
  CHECK(events_of<Suspended>() == 1);
  CHECK_FALSE(is_held());
  wait_ms(59'900);
  CHECK(events_of<Lost>() == 0);
  CHECK_FALSE(held->loss().has_value());
  wait_ms(100);
  CHECK(events_of<Lost>() == 1);
  CHECK(events_of<Suspended>() == 1);
}

TEST_CASE_FIXTURE(Riding, "ride-out: the new deadline counts from when the renewal was sent") {
  wait_ms(20'000);
  const RequestId renewal = next_renewal();
  wait_ms(4'000);
  respond(renewal, RenewResponse{{true}, 0, {1}, {0}});
  CHECK(events_of<Resumed>() == 1);
  CHECK(held->left(now) <= base::Duration::from_ms(5'800));
  CHECK(held->left(now) >= base::Duration::from_ms(5'700));
  CHECK(held->token().value == 900);
}

TEST_CASE_FIXTURE(Riding, "ride-out: an answer that is a TTL old resumes nothing") {
  const RequestId old = next_renewal();
  wait_ms(20'000);
  respond(old, RenewResponse{{true}, 0, {1}, {0}});
  CHECK(events_of<Resumed>() == 0);
  CHECK_FALSE(is_held());
  renew(1, 0);
  CHECK(is_held());
}

TEST_CASE_FIXTURE(Riding, "ride-out: a hold that was taken by force is never held again") {
  const auto other = hold(session, 901);
  wait_ms(20'000);
  renew(1, 1);
  CHECK_FALSE(is_held());
  CHECK(events_of<Resumed>() == 0);
  LeaseInfo lease;
  lease.holds = {{"l", 901}};
  lease.hold_count = 1;
  respond(find<LeaseRequest>().request, lease);
  CHECK(events_of<HoldLost>() == 1);
  renew(1, 1);
  CHECK(events_of<Resumed>() == 1);
  CHECK_FALSE(is_held());
  CHECK(other->left(now).ns > 0);
}

TEST_CASE_FIXTURE(Riding,
                  "ride-out: a cell that counts no losses shows them by its count of holds") {
  wait_ms(20'000);
  renew(0, 0);
  CHECK_FALSE(is_held());
  CHECK(count<LeaseRequest>() == 1);
}

TEST_CASE_FIXTURE(Riding, "ride-out: the cell's no ends it at once") {
  wait_ms(20'000);
  respond(next_renewal(), RenewResponse{{false}});
  CHECK(events_of<Lost>() == 1);
  CHECK(held->loss().has_value());
}

TEST_CASE_FIXTURE(Riding, "ride-out: a wait keeps its number, and gets its grant when it is held") {
  acquire(2, session, std::nullopt, "other");
  const uint64_t number = op(find<locks::Acquire>()).number;
  wait_ms(20'000);
  grant(950);
  CHECK_FALSE(completed(2));
  renew(2, 0);
  wait_ms(200);
  CHECK(op(find<locks::Acquire>()).number == number);
  grant(950);
  CHECK(holds.at(950)->left(now).ns > 0);
}

TEST_CASE_FIXTURE(Riding, "ride-out: after a loss, a grant is checked before its caller gets it") {
  acquire(2, session, std::nullopt, "other");
  renew(1, 1);
  grant(950);
  REQUIRE_FALSE(completed(2));
  SUBCASE("another hold was lost") {
    respond(find<VerifyRequest>().request, Verified{true});
    wait_ms(200);
    grant(950);
    CHECK(holds.at(950)->left(now).ns > 0);
  }
  SUBCASE("the right to check it is gone") {
    respond(find<VerifyRequest>().request,
            base::Error{base::ErrorCode::kPermissionDenied, "no", {}});
    respond(find<locks::CancelWait>().request, locks::Answer(locks::Granted{{{950}}}));
    respond(find<locks::Release>().request, locks::Answer(locks::Done{}));
    CHECK(failure(2) == Code::permission_denied);
  }
  SUBCASE("this grant was forced away") {
    respond(find<VerifyRequest>().request, Verified{false});
    respond(find<locks::CancelWait>().request, locks::Answer(locks::Granted{{{950}}}));
    respond(find<locks::Release>().request,
            locks::Answer(base::Error{base::ErrorCode::kNotHeld, "not held", {}}));
    CHECK(failure(2) == Code::lock_lost);
  }
}

TEST_CASE_FIXTURE(Riding, "ride-out: a release waits for the outcome") {
  wait_ms(10'000);
  release(2, session, 900);
  wait_ms(50'000);
  REQUIRE_FALSE(completed(2));
  SUBCASE("the hold stood") {
    respond(find<locks::Release>().request, locks::Answer(locks::Done{{901}}));
    CHECK(std::holds_alternative<Done>(outcome(2)));
  }
  SUBCASE("the time is over") {
    wait_ms(10'000);
    CHECK(failure(2) == Code::lock_lost);
  }
}

TEST_CASE_FIXTURE(Riding, "session: a program can have more renewals, and a note at its end") {
  core.renew_every(session, base::Duration::from_ms(500), now);
  core.set_end_note(session, "exit status 3");
  renew(1, 0);
  const base::Instant before = now;
  renew(1, 0);
  CHECK(now - before <= base::Duration::from_ms(550));
  release(2, session, 900);
  CHECK(body<locks::Release>(find<locks::Release>()).note == "exit status 3");
}

}  // namespace holdfast::client

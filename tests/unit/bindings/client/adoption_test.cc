// Adopting a lease, and sessions that end with their connection: what the library may tell its
// caller, and when. Each case was a failing seed of the simulator, or guards a step on the way.
#include "tests/unit/bindings/client/script.h"

using namespace holdfast::client;
using holdfast::Code;
using holdfast::base::Duration;
namespace base = holdfast::base;
namespace locks = holdfast::locks;

namespace {

constexpr Ref kAdoption = 9;
constexpr uint64_t kLease = 500;

void adopt(Script& s, Ref ref = kAdoption) {
  s.with([&](Effects& fx) { s.core.adopt(ref, {{kLease}, "secret", {}}, s.now, fx); });
}

// The cell says yes, and that so much of it was left; then it is renewed.
void go_through(Script& s, int64_t left_ms, bool drop = false) {
  s.respond(s.find<locks::AdoptLease>().request,
            locks::Answer(locks::LeaseOpened{{kLease}, 10'000, "secret", drop}));
  holdfast::LeaseInfo info;
  info.remaining = std::chrono::milliseconds(left_ms);
  s.respond(s.find<LeaseRequest>().request, info);
  s.respond(s.find<RenewRequest>().request, RenewResponse{{true}});
}

}  // namespace

TEST_CASE("client: an adopted lease is given when nobody else can believe in it any more") {
  Script s;
  s.settle_on("a:1");
  adopt(s);
  s.settle_on("a:1");
  go_through(s, 3'000);
  s.advance_with("a:1", 3'000);
  CHECK_FALSE(s.completed(kAdoption));
  s.advance_with("a:1", 100);
  CHECK(std::holds_alternative<Opened>(s.outcome(kAdoption)));
}

TEST_CASE("client: adopting a lease ends the sessions that this process has for it, at once") {
  Script s;
  s.open_session(10'000, kLease);
  s.acquire(2, 1, std::nullopt);
  adopt(s);
  CHECK(s.events_of<Lost>() == 1);
  CHECK(s.count<locks::CloseLease>() == 0);  // it lives on
}

TEST_CASE("client: a wrong secret costs a process no session of its own") {
  Script s;
  s.open_session(10'000, kLease);
  s.with([&](Effects& fx) { s.core.adopt(kAdoption, {{kLease}, "guessed", {}}, s.now, fx); });
  CHECK(s.failure(kAdoption) == Code::permission_denied);
  CHECK(s.events_of<Lost>() == 0);
}

TEST_CASE("client: what the cell is too old for is told as unsupported, and isn't asked again") {
  // M2: a daemon that has no such call, or a cell whose other nodes don't know the command.
  Script s;
  s.settle_on("a:1");
  adopt(s);
  s.settle_on("a:1");
  const auto request = s.find<locks::AdoptLease>().request;
  SUBCASE("the daemon") {
    s.respond(request, CallFailed{Code::unsupported, "no such method"});
  }
  SUBCASE("the cell") {
    s.respond(request, base::Error{base::ErrorCode::kUnsupported, "node 3 knows level 1", {}});
  }
  CHECK(s.failure(kAdoption) == Code::unsupported);
  CHECK(s.count<locks::AdoptLease>() == 0);
}

TEST_CASE("client: a release that meets a lease adopted before its close is no release") {
  // Why: what its caller is told is released must not be held. Seed 730619774.
  Script s;
  const SessionId session = s.open_session(10'000, kLease);
  s.acquire(2, session, std::nullopt);
  s.grant(900);
  s.release(3, session, 900);
  s.with([&](Effects& fx) { s.core.close(4, {session, {}}, s.now, fx); });
  SUBCASE("adopted") {
    s.respond(s.find<locks::Release>().request,
              base::Error{base::ErrorCode::kLeaseNotFound, "gone", {{"adopted", "true"}}});
    CHECK(s.failure(3) == Code::lock_lost);
  }
  SUBCASE("closed") {
    s.respond(s.find<locks::Release>().request,
              base::Error{base::ErrorCode::kLeaseNotFound, "gone", {}});
    CHECK(std::holds_alternative<Done>(s.outcome(3)));
  }
}

TEST_CASE("client: a process adopts a lease once at a time") {
  // Why: what a session of the first one has asked for would be taken for the second one's.
  Script s;
  s.settle_on("a:1");
  adopt(s);
  adopt(s, 10);
  CHECK(s.failure(10) == Code::conflict);
  s.settle_on("a:1");
  go_through(s, 1'000);
  adopt(s, 11);
  CHECK(s.failure(11) == Code::conflict);
  s.advance_with("a:1", 1'100);
  CHECK(std::holds_alternative<Opened>(s.outcome(kAdoption)));
  adopt(s, 12);
  CHECK_FALSE(s.completed(12));
}

TEST_CASE("client: an adopted lease that is over by the time it is given is not given") {
  // Why: nobody listens for its loss yet. Seed 16: its thread went on as if it had a session.
  Script s({"a:1"});
  s.settle_on("a:1");
  adopt(s);
  s.settle_on("a:1");
  go_through(s, 9'900);
  s.cut("a:1");
  s.now = s.now + Duration::from_ms(20'000);  // as after a stop: everything is due at once
  s.with([&](Effects& fx) { s.core.on_timer(s.now, fx); });
  CHECK(s.failure(kAdoption) == Code::lease_lost);
}

TEST_CASE("client: a lease that is being adopted isn't closed with the connection") {
  // Why: whoever had it believed in it on, while others got its locks. Seed 814364604.
  Script s;
  s.settle_on("a:1");
  adopt(s);
  s.settle_on("a:1");
  go_through(s, 3'000);
  s.with([&](Effects& fx) { s.core.shut_down(s.now, fx); });
  CHECK(s.failure(kAdoption) == Code::cancelled);
  CHECK(s.count<locks::CloseLease>() == 0);
}

TEST_CASE("client: an adopted lease in jeopardy says so once its caller has it") {
  // Why: nobody listens before. Seed 37167210: after a stop both were due at once.
  Script s({"a:1"});
  s.settle_on("a:1");
  adopt(s);
  s.settle_on("a:1");
  go_through(s, 4'000);
  s.cut("a:1");
  s.now = s.now + Duration::from_ms(7'000);
  s.with([&](Effects& fx) { s.core.on_timer(s.now, fx); });
  REQUIRE(std::holds_alternative<Opened>(s.outcome(kAdoption)));
  CHECK(s.events_of<Jeopardy>() == 0);
  s.advance(1);
  CHECK(s.events_of<Jeopardy>() == 1);
}

TEST_CASE("client: a session that ends with its connection is not given past its grace") {
  // Why: it counts on the grace alone, and this one's is over. Seed 4: it was lost before it began.
  Script s({"a:1"});
  s.with([&](Effects& fx) {
    OpenCall call;
    call.ttl_ms = 10'000;
    call.drop_on_disconnect = true;
    s.core.open(1, call, s.now, fx);
  });
  s.settle_on("a:1");
  const auto open = s.find<locks::OpenLease>();
  s.advance_with("a:1", static_cast<int64_t>(base::kDisconnectGraceMs) + 50);
  s.respond(open.request, locks::Answer(locks::LeaseOpened{{kLease}, 10'000, "secret", true}));
  CHECK(!s.completed(1));
  s.respond(s.find<RenewRequest>().request, RenewResponse{{true}});
  CHECK(std::get<Opened>(s.outcome(1)).deadline ==
        local_deadline(s.now, ttl_of(base::kDisconnectGraceMs)));
}

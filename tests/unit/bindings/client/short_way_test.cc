// A new client's first commands: under a ticket, and an acquire behind its open.
#include "lockcore/base/feature_level.h"
#include "tests/unit/bindings/client/script.h"

namespace holdfast::client {

namespace {

constexpr uint64_t kTicket = uint64_t{1} << 62;

void open_and_ask(Script& s, const OpenCall& call) {
  s.ticket = kTicket;
  s.cell_level = base::kShortWayLevel.value;
  AcquireCall first;
  first.locks = {locks::LockRequest{"l"}};
  s.with([&](Effects& fx) { s.core.open(1, call, s.now, fx, first); });
  s.settle_on("a:1");
}

void answer_open(Script& s) {
  s.respond(s.find<locks::OpenLease>().request,
            locks::Answer(locks::LeaseOpened{{500}, 4000, "secret"}));
}

void shut_down(Script& s) {
  s.with([&](Effects& fx) { s.core.shut_down(s.now, fx); });
}

}  // namespace

TEST_CASE("client: an acquire goes ahead only under a lease that would soon free its lock") {
  // Why: a client that is cut off before the open's answer can't close the lease.
  const auto goes_ahead = [](const OpenCall& call) {
    Script s;
    open_and_ask(s, call);
    REQUIRE(s.count<locks::OpenLease>() == 1);
    return s.count<locks::Acquire>() == 1;
  };
  CHECK(goes_ahead({.ttl_ms = 60'000, .owner = {}}));
  CHECK_FALSE(goes_ahead({.ttl_ms = 60'001, .owner = {}}));
  CHECK_FALSE(goes_ahead({.ttl_ms = 10'000, .owner = {}, .lock_delay_ms = 60'000}));
  CHECK_FALSE(goes_ahead({.ttl_ms = 10'000, .owner = {}, .min_hold_ms = 1}));
}

TEST_CASE("client: an open that is given up is cancelled behind its acquire") {
  Script s;
  open_and_ask(s, {.ttl_ms = 4000, .owner = {}});
  const uint64_t open = Script::op(s.find<locks::OpenLease>()).number;
  SUBCASE("its time is up") {
    s.advance_with("a:1", 5000);
  }
  SUBCASE("the client ends") {
    shut_down(s);
  }
  CHECK(s.completed(1));
  const Script::Sent cancel = s.find<locks::CancelWait>();
  CHECK(Script::body<locks::CancelWait>(cancel).target == open);
  CHECK(Script::op(cancel).lowest_unanswered == open);
}

TEST_CASE("client: an open lasts as long as its wait, but only while the cell has leaders") {
  const auto lasts_ms = [](int64_t wait_ms, int64_t away_from_ms, int64_t away_until_ms) {
    Script s;
    open_and_ask(s, {.ttl_ms = 4000, .owner = {}, .wait = base::Duration::from_ms(wait_ms)});
    int64_t ms = 0;
    for (; !s.completed(1); ms += 50) {
      s.advance_with(ms >= away_from_ms && ms < away_until_ms ? "" : "a:1", 50);
    }
    return ms;
  };
  CHECK(lasts_ms(1000, 0, 0) == 5000);
  CHECK(lasts_ms(33'000, 0, 0) == 33'000);
  CHECK(lasts_ms(33'000, 8000, 12'000) == 33'000);
  CHECK(lasts_ms(33'000, 1000, 60'000) == 5000);
  CHECK(lasts_ms(33'000, 8000, 60'000) == 15'000);
}

TEST_CASE("client: a lease that is opened late is closed if its first renewal comes to nothing") {
  // Why: it holds the lock that was asked for behind the open.
  Script s;
  open_and_ask(s, {.ttl_ms = 4000, .owner = {}});
  s.advance_with("a:1", 2500);
  answer_open(s);
  REQUIRE(s.count<RenewRequest>() == 1);
  SUBCASE("the client ends") {
    shut_down(s);
  }
  SUBCASE("the call fails") {
    s.respond(s.find<RenewRequest>().request, CallFailed{Code::internal, "no"});
  }
  CHECK(s.completed(1));
  CHECK(Script::body<locks::CloseLease>(s.find<locks::CloseLease>()).lease == base::LeaseId{500});
}

TEST_CASE("client: a close that has found no leader is still sent while the client ends") {
  Script s;
  const SessionId session = s.open_session();
  s.cut("a:1");
  s.with([&](Effects& fx) { s.core.close(2, {session, {}}, s.now, fx); });
  REQUIRE(s.count<locks::CloseLease>() == 0);
  shut_down(s);
  s.advance(60);
  s.answer_status("b:1", 2);
  CHECK(s.count<locks::CloseLease>() == 1);
}

TEST_CASE("client: a command under an unknown ticket is repeated only if no record has expired") {
  // Why: G7. Later, the first copy may have been applied, and its client forgotten since.
  const auto is_repeated = [](uint64_t cell_time_ms) {
    Script s;
    s.ticket = kTicket;
    s.with([&](Effects& fx) { s.core.command(1, locks::Txn{}, s.now, fx); });
    s.settle_on("a:1");
    s.fail_over();
    const base::Error unknown{
        base::ErrorCode::kUnknownClient, "who?", {{"cellTimeMs", std::to_string(cell_time_ms)}}};
    s.respond(s.find<locks::Txn>().request, locks::Answer(unknown));
    return !s.completed(1);
  };
  CHECK(is_repeated(Script::kTicketKeptUntilMs));
  CHECK_FALSE(is_repeated(Script::kTicketKeptUntilMs + 1));
}

}  // namespace holdfast::client

// Tickets, and an acquire behind its open: several commands in one slot, each of them once (G7).
#include <doctest/doctest.h>

#include "lockcore/base/limits.h"
#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;

namespace {

struct TicketTest {
  Ticket give(const base::Principal& to = {}) {
    return bench.node(leader).give_ticket(to, 0, bench.now()).value();
  }
  locks::Command open(const base::Principal& by = {}) const {
    return {{ticket.client, 1, 1, {}}, locks::OpenLease{60'000, 0, "0123456789abcdef"}, by};
  }
  locks::Command acquire_behind_open() const {
    locks::Acquire body = acquire({}, "x");
    body.opened_by = 1;
    return {{ticket.client, 2, 1, {}}, body};
  }
  const locks::LockTable& table() { return bench.node(leader).table(); }
  base::Error refusal_of(locks::Command command) {
    return std::get<base::Error>(bench.run(leader, std::move(command)));
  }

  Bench bench{3};
  uint32_t leader = bench.elect();
  Ticket ticket = give();
};

}  // namespace

TEST_CASE_FIXTURE(TicketTest, "tickets: a new client registers, opens and acquires in one slot") {
  const base::Slot before = table().meta().applied;
  const ClientRef opened = bench.command(leader, open());
  const ClientRef granted = bench.command(leader, acquire_behind_open());
  bench.settle();
  CHECK(table().meta().applied == before.next());
  const auto holders = table().describe("x").holders;
  REQUIRE(holders.size() == 1);
  CHECK(holders[0].lease == std::get<locks::LeaseOpened>(bench.answers.commands.at(opened)).lease);
  CHECK(holders[0].token == std::get<locks::Granted>(bench.answers.commands.at(granted)).tokens[0]);
  CHECK(bench.run(leader, acquire_behind_open()) == bench.answers.commands.at(granted));
}

TEST_CASE_FIXTURE(TicketTest, "tickets: an acquire that overtakes its open can be sent again") {
  CHECK(refusal_of(acquire_behind_open()).code == base::ErrorCode::kUnavailable);
  const base::LeaseId lease = std::get<locks::LeaseOpened>(bench.run(leader, open())).lease;
  const locks::Answer answer = bench.run(leader, {{ticket.client, 2, 2, {}}, acquire(lease, "x")});
  CHECK(std::holds_alternative<locks::Granted>(answer));
}

TEST_CASE_FIXTURE(TicketTest, "tickets: a cancel of an unconfirmed open frees its lock") {
  bench.run(leader, open());
  bench.run(leader, acquire_behind_open());
  uint64_t lowest_unanswered = 1;
  SUBCASE("the client has given up") {}
  SUBCASE("the client has the lease, as in each cancel over HTTP") {
    lowest_unanswered = 3;
  }
  bench.run(leader, {{ticket.client, 3, lowest_unanswered, {}}, locks::CancelWait{1}});
  bench.pass_ms(200);
  CHECK(table().describe("x").holders.empty() == (lowest_unanswered == 1));
}

TEST_CASE_FIXTURE(TicketTest, "tickets: a copy that comes after the goodbye does nothing") {
  bench.run(leader, open());
  bench.run(leader, {{ticket.client, 2, 2, {}}, locks::ForgetClient{}});
  CHECK(refusal_of(open()).code == base::ErrorCode::kUnknownClient);
  CHECK(table().counts().leases == 1);
}

TEST_CASE_FIXTURE(TicketTest, "tickets: the next leader says that an unused one never was used") {
  const uint32_t former = leader;
  bench.lost = [former](uint32_t from, uint32_t to, const paxos::Message&) {
    return from == former || to == former;
  };
  bench.command(former, open());
  bench.pass_ms(5'000);
  leader = bench.active().value();
  REQUIRE(leader != former);
  const base::Error unknown = refusal_of(open());
  CHECK(unknown.code == base::ErrorCode::kUnknownClient);
  REQUIRE(unknown.detail.size() == 1);
  CHECK(std::stoull(unknown.detail[0].second) <= ticket.kept_until_ms);
}

TEST_CASE("tickets: a registration of an earlier ballot does nothing") {
  locks::LockTable table;
  const base::ClientId client{base::kFirstTicket + 7};
  const base::Ballot former{1, {1}}, later{2, {2}};
  const auto apply = [&table](locks::Body body) {
    const locks::Batch batch{.commands = {{{}, std::move(body)}}, .level = base::kFeatureLevel};
    locks::Applied out;
    table.apply(table.meta().applied.next(), &batch, out);
  };
  apply(locks::NewLeader{later});
  apply(locks::RegisterClient{0, client, former});
  CHECK(table.op_state(client, 1) == locks::OpState::kUnknownClient);
  apply(locks::RegisterClient{0, client, later});
  CHECK(table.op_state(client, 1) == locks::OpState::kNew);
}

TEST_CASE_FIXTURE(TicketTest, "tickets: another name can't use one, nor wait for its answer") {
  const base::Principal alice{.name = "alice"}, mallory{.name = "mallory"};
  ticket = give(alice);
  CHECK(refusal_of(open(mallory)).code == base::ErrorCode::kUnknownClient);
  bench.disk_stalled.assign(3, true);
  const ClientRef own = bench.command(leader, open(alice));
  const ClientRef foreign = bench.command(leader, open(mallory));
  bench.pass_ms(100);
  // It isn't told that nothing will happen: it may be the same program under a new name.
  CHECK(std::get<base::Error>(bench.answers.commands.at(foreign)).detail.empty());
  bench.disk_stalled.assign(3, false);
  bench.settle();
  CHECK(std::holds_alternative<locks::LeaseOpened>(bench.answers.commands.at(own)));
}

TEST_CASE_FIXTURE(TicketTest, "tickets: the oldest unused ones make room") {
  for (size_t i = 1; i < base::kMaxTickets; ++i) give();
  const Ticket newest = give();
  CHECK(refusal_of(open()).code == base::ErrorCode::kUnknownClient);
  ticket = newest;
  CHECK(std::holds_alternative<locks::LeaseOpened>(bench.run(leader, open())));
}

TEST_CASE("tickets: a follower gives none, nor does a cell of an older level") {
  Bench bench(3);
  CHECK_FALSE(bench.node((bench.elect() + 1) % 3).give_ticket({}, 0, bench.now()));
  Bench older(1, {base::kPermitNumbersLevel});
  CHECK_FALSE(older.node(older.elect()).give_ticket({}, 0, older.now()));
}

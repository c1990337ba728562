// The given endpoints show two cells (S5).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

constexpr uint64_t kStray = 0xb'0000'0001;
constexpr uint64_t kKin = Stage::kCell + 2;

// The machine comes back as a cell of one.
void set_up_anew(Stage& s, char name, uint64_t cell = kStray) {
  s.kill(name);
  s.nodes[name] = {{.node = {.id = 1},
                    .cell = cell,
                    .revision = 1000,
                    .ballot = {1, {1}},
                    .active = true,
                    .leader = 1,
                    .members = {{1, name + std::string(":1")}}}};
}

void check_names_both(const Stage& s, Ref ref, uint64_t other = kStray) {
  REQUIRE(s.failure(ref) == Code::unavailable);
  const std::string& message = std::get<Failure>(s.outcome(ref)).message;
  CHECK(message.find(cell_text(Stage::kCell)) != std::string::npos);
  CHECK(message.find(cell_text(other)) != std::string::npos);
}

}  // namespace

TEST_CASE_FIXTURE(Stage, "two cells: a new client hears the others first, and refuses") {
  set_up_anew(*this, 'c');
  nodes['a'].round_trip_ms = nodes['b'].round_trip_ms = 2000;
  SUBCASE("while the true cell serves") {}
  SUBCASE("while it elects") {
    elect(0);
  }
  list(1);
  list(2, /*stale=*/true);
  run(1900);
  CHECK(count<KeysRequest>() == 0);
  run(100);
  check_names_both(*this, 1);
  check_names_both(*this, 2);
  kill('c');
  elect(1);
  list(3);
  CHECK(address_of(await<KeysRequest>().connection) == "a:1");
}

TEST_CASE_FIXTURE(Stage, "two cells: a stopped majority doesn't leave a new client to the stray") {
  set_up_anew(*this, 'c');
  nodes['a'].is_stopped = nodes['b'].is_stopped = true;
  list(1);
  run(60'000);
  CHECK(failure(1) == Code::unavailable);
  CHECK(leader().empty());
}

TEST_CASE("named cell: a new client leaves a stray alone, also while the true nodes are down") {
  Stage s({"a:1", "b:1", "c:1"}, kKin);
  set_up_anew(s, 'c');
  s.kill('a');
  s.kill('b');
  s.list(1);
  s.list(2, /*stale=*/true);
  s.run(60'100);
  CHECK(s.count<KeysRequest>() == 0);
  for (const Ref ref : {1, 2}) {
    REQUIRE(s.failure(ref) == Code::unavailable);
    const std::string& message = std::get<Failure>(s.outcome(ref)).message;
    CHECK(message.find(cell_text(kKin)) != std::string::npos);
    CHECK(message.find(cell_text(kStray)) != std::string::npos);
  }
  CHECK(s.nodes['c'].answered < 60 * 10);
  s.nodes['a'].is_down = s.nodes['b'].is_down = false;
  s.list(3);
  CHECK(s.address_of(s.await<KeysRequest>().connection) == "a:1");
}

TEST_CASE("named cell: a node without a cell gets no read, since it may found a stray one") {
  Stage s({"c:1"}, Stage::kCell);
  s.nodes['c'].status = {.node = {.id = 1}};
  s.list(1, /*stale=*/true);
  s.run(5000);
  CHECK(s.nodes['c'].answered > 0);
  CHECK(s.count<KeysRequest>() == 0);
}

TEST_CASE("named cell: a stray delays no call, and two cells of the family are still refused") {
  Stage s({"c:1", "a:1"}, Stage::kCell);
  s.list(1);
  SUBCASE("a stray") {
    set_up_anew(s, 'c');
    CHECK(s.run_until([&s] { return s.count<KeysRequest>() > 0; }) < 100);
    CHECK(s.leader() == "a:1");
  }
  SUBCASE("a relative") {
    set_up_anew(s, 'c', kKin);
    s.nodes['c'].status.revision = 0;
    s.run(1000);
    check_names_both(s, 1, kKin);
  }
}

TEST_CASE_FIXTURE(Stage, "two cells: a holder stays in its cell through a failover") {
  begin_session();
  set_up_anew(*this, 'c');
  elect(0);
  kill('a');
  SUBCASE("while a node shows it") {}
  SUBCASE("while all its nodes restart") {
    kill('b');
  }
  run(5000);
  CHECK(leader().empty());
  nodes['b'].is_down = false;
  elect(2);
  CHECK(address_of(await<RenewRequest>().connection) == "b:1");
  CHECK(events_of<Lost>() == 0);
}

TEST_CASE_FIXTURE(Stage, "two cells: without leases a client leaves only a replaced cell") {
  list(1);
  respond(await<KeysRequest>().request, KeysPage{});
  set_up_anew(*this, 'c');
  elect(0);
  kill('a');
  SUBCASE("not one without a majority") {}
  SUBCASE("not one that is stopped") {
    nodes['b'].is_stopped = true;
  }
  SUBCASE("not one that refuses connections") {
    kill('b');
  }
  list(2);
  run(60'000);
  check_names_both(*this, 2);
  kill('b');
  nodes['c'].status.members = members;
  list(3);
  CHECK(address_of(await<KeysRequest>().connection) == "c:1");
}

TEST_CASE("two cells: a client with one endpoint stays with the members that it has learnt") {
  Stage s({"a:1"});
  s.list(1);
  s.respond(s.await<KeysRequest>().request, KeysPage{});
  s.elect(0);
  set_up_anew(s, 'a');
  SUBCASE("while they elect") {}
  SUBCASE("while they restart") {
    s.kill('b');
    s.kill('c');
  }
  s.list(2);
  s.run(20'000);
  CHECK(s.leader().empty());
  s.nodes['b'].is_down = false;
  s.elect(2);
  CHECK(s.address_of(s.await<KeysRequest>().connection) == "b:1");
}

TEST_CASE_FIXTURE(Stage, "two cells: the heir is followed, though an old node answers") {
  size_t sessions = 0;
  SUBCASE("by a holder") {
    sessions = begin_session() != 0;
  }
  SUBCASE("by a new client") {}
  elect(0);
  kill('a');
  set_up_anew(*this, 'c', kKin);
  list(2);
  CHECK(address_of(await<KeysRequest>().connection) == "c:1");
  CHECK(events_of<Lost>() == sessions);
}

TEST_CASE("two cells: a test restore at another address is no heir") {
  Stage s({"a:1", "d:1"});
  set_up_anew(s, 'd', kKin);
  s.list(1);
  s.run(100);
  check_names_both(s, 1, kKin);
}

TEST_CASE("two cells: a silent endpoint delays a client only as far as it may disagree") {
  const auto delay_ms = [](std::vector<std::string> given) {
    Stage s(std::move(given));
    for (const char name : {'c', 'd', 'e'}) s.nodes[name].is_stopped = true;
    s.list(1);
    return s.run_until([&] { return !s.leader().empty(); });
  };
  CHECK(delay_ms({"a:1", "c:1"}) <= 10);
  CHECK(delay_ms({"a-alias:1", "b-alias:1", "c-alias:1"}) <= 10);
  CHECK(delay_ms({"a:1", "b:1", "c:1", "d:1"}) == kHearMinority.ms_floor());
  CHECK(delay_ms({"a:1", "d:1"}) == kHearAlias.ms_floor());
  CHECK(delay_ms({"a:1", "b:1", "d:1", "e:1"}) == kDeadConnection.ms_floor());
}

TEST_CASE("two cells: dead machines that may have been members leave a call most of its time") {
  Script s({"a:1", "b:1", "c:1"}, 400);
  StatusResponse alone{.cell = 1, .active = true, .members = {{1, "a:1"}}, .config_version = 1};
  size_t sent = 1;
  SUBCASE("the cell has shrunk") {
    alone.config_version = 3;
  }
  SUBCASE("it was forced") {
    alone.revision = uint64_t{1} << 60;
  }
  SUBCASE("but not if it never had other members") {
    sent = 0;
  }
  s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
  s.connecting.resize(1);
  s.accept_all();
  s.respond(s.find<StatusRequest>().request, alone);
  s.advance(100);
  CHECK(s.count<DescribeRequest>() == sent);
}

}  // namespace holdfast::client

// A client doesn't hang up on a leader that is far away, or behind a thin link (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

TEST_CASE("patience: when a connection is overdue") {
  using enum Silence::Of;
  constexpr int64_t kNone = -1;
  struct Row {
    Silence::Of of;
    int64_t overdue_ms;
    int64_t needed_in_ms = kNone;
    int64_t lease_left_ms = kNone;
    int overdue_before = 0;
    int64_t round_trip_ms = 0;
    int64_t farthest_ms = 0;
    size_t upload_bytes = 0;
    bool is_mid_answer = false;
  };
  const std::vector<Row> rows = {
      // The limit of each kind.
      {kLeader, 500},
      {kLifeline, 1000},
      {kDial, 2000},
      {kOther, 3000},
      {kDialAfterSilence, 4000},
      // A third of what leases and calls can spare, up to 5 s.
      {kLeader, 500, 900, 900},
      {kLeader, 1000, 3000, 6000},
      {kLeader, 5000, 60'000, 90'000},
      {kOther, 3000, 3000, 6000},
      // Doubling, up to 30 s, and for a dial only if it is relayed.
      {.of = kLeader, .overdue_ms = 2000, .overdue_before = 2},
      {.of = kLeader, .overdue_ms = 16'000, .overdue_before = 9},
      {.of = kOther, .overdue_ms = 30'000, .overdue_before = 9},
      {.of = kDial, .overdue_ms = 2000, .overdue_before = 9},
      {.of = kRelayedDial, .overdue_ms = 8000, .overdue_before = 2},
      // Long and thin links.
      {.of = kLeader, .overdue_ms = 1100, .round_trip_ms = 300},
      {.of = kLeader, .overdue_ms = 3500, .round_trip_ms = 6000},
      {.of = kDial, .overdue_ms = 4000, .farthest_ms = 1000},
      {.of = kLeader, .overdue_ms = 8500, .upload_bytes = 500'000},
      {.of = kLeader, .overdue_ms = 3000, .is_mid_answer = true},
      // They get half of what a lease has left, but the limit and a round trip always.
      {.of = kLeader, .overdue_ms = 3000, .lease_left_ms = 6000, .upload_bytes = 500'000},
      {.of = kLeader, .overdue_ms = 3000, .lease_left_ms = 6000, .overdue_before = 9},
      {.of = kLeader, .overdue_ms = 800, .lease_left_ms = 100, .round_trip_ms = 300},
  };
  const base::Instant now{base::Duration::from_ms(1'000'000).ns};
  const auto in = [now](int64_t ms) {
    return ms == kNone ? base::kNever : now + base::Duration::from_ms(ms);
  };
  for (const Row& row : rows) {
    CAPTURE(&row - rows.data());
    Patience patience;
    patience.on_answer(base::Duration::from_ms(row.round_trip_ms), now);
    for (int i = 0; i < row.overdue_before; ++i) patience.on_overdue(now);
    Silence silence{row.of,
                    now,
                    in(row.needed_in_ms),
                    in(row.lease_left_ms),
                    base::Duration::from_ms(row.farthest_ms),
                    row.upload_bytes,
                    row.is_mid_answer};
    CHECK((patience.overdue_at(silence) - now).ms_floor() == row.overdue_ms);
    silence.since = base::kNever;
    CHECK(patience.overdue_at(silence) == base::kNever);
  }
}

TEST_CASE("patience: the first response may be as late as the connection was") {
  const auto at = [](int64_t ms) { return base::Instant{base::Duration::from_ms(ms).ns}; };
  Patience patience;
  patience.on_dialled(at(1000));
  patience.on_heard(at(7000));
  CHECK(patience.overdue_at({Silence::Of::kLeader, at(7000)}) == at(16'000));
  patience.on_answer(base::Duration{}, at(7000));
  CHECK(patience.overdue_at({Silence::Of::kLeader, at(7000)}) == at(7500));
}

TEST_CASE_FIXTURE(Stage, "patience: arriving bytes are a sign of life") {
  list(1);
  const RequestId request = await<KeysRequest>().request;
  download(20'000);
  CHECK(leader() == "a:1");
  SUBCASE("a lost packet may stop them for a while") {
    run(2500);
    CHECK(find<KeysRequest>().request == request);
  }
  SUBCASE("the next leader is found as quickly as ever") {
    elect(2);
    CHECK(run_until([&] { return leader() == "b:1"; }) <= 600);
  }
}

TEST_CASE_FIXTURE(Stage, "patience: a large request gets the time that a thin link needs") {
  put(1, 500'000);
  register_client();
  jammed = open.at("a:1");
  SUBCASE("while its node leads") {
    const int64_t ms = run_until([&] { return nodes['a'].dialled == 2; });
    CHECK(ms > 5000);
    CHECK(ms < 10'000);
  }
  SUBCASE("but no failover waits for that") {
    elect(2);
    CHECK(run_until([&] { return leader() == "b:1"; }) <= 600);
  }
}

TEST_CASE_FIXTURE(Stage, "patience: a far cell is found without hanging up") {
  for (auto& [name, node] : nodes) node.round_trip_ms = name == 'a' ? 1000 : 600;
  list(1);
  CHECK(run_until([&] { return leader() == "a:1"; }) == 1000);
  run(5000);
  CHECK(nodes['b'].answered <= 2);  // nor is its leader doubted
  CHECK(nodes['a'].dialled == 1);
}

TEST_CASE_FIXTURE(Stage, "patience: it grows with each hang-up, though new connections answer") {
  const auto ms_until_hang_up = [&] {
    jammed = await<KeysRequest>().connection;
    return run_until([&] { return address_of(jammed).empty(); });
  };
  list(1);
  const int64_t first = ms_until_hang_up();
  for (int i = 0; i < 3; ++i) ms_until_hang_up();
  CHECK(ms_until_hang_up() > 8000);
  respond(await<KeysRequest>().request, KeysPage{});
  SUBCASE("and is forgotten") {
    advance(kForgetOverdue.ms_floor());
    list(2);
    CHECK(ms_until_hang_up() <= first + 50);
  }
  SUBCASE("but leaves a lease time for a new connection") {
    outcomes.clear();
    begin_session();
    jammed = open.at("a:1");
    CHECK(run_until([&] { return nodes['a'].dialled == 7; }) < 7500);
  }
}

TEST_CASE("patience: a TLS handshake has its own time") {
  Script s({"a:1"});
  s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
  const ConnectionId first = s.connecting.at(0).first;
  s.advance(1100);
  s.with([&](Effects& fx) { s.core.on_progress(first, s.now, fx); });
  s.advance(1500);
  CHECK(s.connecting.at(0).first == first);
}

TEST_CASE("patience: a survey waits for far members") {
  Stage s({"a:1"});
  for (auto& [name, node] : s.nodes) node.round_trip_ms = name == 'a' ? 1000 : 2000;
  s.with([&](Effects& fx) { s.core.status(1, s.now, fx); });
  CHECK(s.run_until([&] { return s.completed(1); }) >= 3000);
  for (const NodeStatus& node : std::get<CellStatus>(s.outcome(1)).nodes)
    CHECK(node.role != "unreachable");
}

TEST_CASE_FIXTURE(Stage, "patience: a lease that slow disks open late counts from a renewal") {
  REQUIRE(begin_session(/*commit_ms=*/12'000) == 0);
  const RequestId renewal = find<RenewRequest>().request;
  const base::Instant sent_at = now;
  run(100);
  SUBCASE("that succeeds") {
    respond(renewal, RenewResponse{{true}});
    CHECK(std::get<Opened>(outcome(1)).deadline == local_deadline(sent_at, ttl_of(10'000)));
    return;
  }
  SUBCASE("that finds it gone") {
    respond(renewal, RenewResponse{{false}});
  }
  SUBCASE("that is late as well") {
    run(10'000);
    respond(renewal, RenewResponse{{true}});
  }
  SUBCASE("that is never answered") {
    run(48'000);
  }
  CHECK(failure(1) == Code::unavailable);
  CHECK(count<locks::CloseLease>() == 1);
}

}  // namespace holdfast::client

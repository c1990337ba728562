// Overlapping connection attempts to a load balancer that may route them to a failed node (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

// A client that keeps retrying a read. Its endpoint accepts connections but doesn't respond, and
// the first connection has timed out.
struct Balanced : Script {
  explicit Balanced(bool tls, int64_t timeout_ms = 3000)
      : Script({"balancer:1"}, timeout_ms), has_tls(tls) {
    begin_read();
    run_until_attempts(2);
    attempts.erase(attempts.begin());
  }

  void begin_read() {
    outcomes.erase(1);
    read = with([&](Effects& fx) { return core.read(1, DescribeRequest{"l"}, now, fx); });
  }
  void run(int64_t ms) {
    for (; ms > 0; ms -= 10) {
      advance(10);
      if (completed(1)) begin_read();
      for (const auto& wanted : std::exchange(connecting, {})) {
        const ConnectionId id = attempts.emplace_back(wanted.first);
        with([&](Effects& fx) {
          has_tls ? core.on_progress(id, now, fx) : core.on_connected(id, now, fx);
        });
      }
    }
  }
  void run_until_attempts(size_t count) {
    for (int i = 0; i < 2000 && attempts.size() < count; ++i) run(10);
    REQUIRE(attempts.size() == count);
  }
  void finish_handshake(ConnectionId id) {
    if (has_tls) with([&](Effects& fx) { core.on_connected(id, now, fx); });
  }
  void respond_as_leader(ConnectionId id) {
    const auto asked = std::ranges::find(sent, id, &Sent::connection);
    REQUIRE(asked != sent.end());
    respond(asked->request, StatusResponse{.node = {.id = 1}, .cell = 1, .active = true});
  }
  size_t open_attempts() const {
    return std::ranges::count_if(attempts, [this](auto id) { return !closed.contains(id); });
  }

  const bool has_tls;
  CallId read = 0;
  std::vector<ConnectionId> attempts;
};

// The same client at an endpoint that accepts nothing. `attempts` omits the first, which timed out.
struct Blackholed : Script {
  explicit Blackholed(std::optional<int64_t> earlier_round_trip_ms = std::nullopt)
      : Script({"balancer:1"}, /*request_timeout_ms=*/3000) {
    begin_read();
    if (earlier_round_trip_ms) {
      advance(*earlier_round_trip_ms);
      accept_all();
      cut("balancer:1");
    }
    run_until_attempts(2);
    attempts.erase(attempts.begin());
  }

  void begin_read() {
    outcomes.erase(1);
    with([&](Effects& fx) { core.read(1, DescribeRequest{"l"}, now, fx); });
  }
  // Returns the milliseconds that this took.
  int64_t run_until_attempts(size_t count) {
    int64_t ms = 0;
    for (; ms < 20'000 && attempts.size() < count; ms += 10) {
      advance(10);
      if (completed(1)) begin_read();
      for (const auto& wanted : std::exchange(connecting, {})) attempts.push_back(wanted.first);
    }
    REQUIRE(attempts.size() == count);
    return ms;
  }
  std::set<size_t> open_attempts() const {
    std::set<size_t> found;
    for (size_t i = 0; i < attempts.size(); ++i) {
      if (!closed.contains(attempts[i])) found.insert(i);
    }
    return found;
  }

  std::vector<ConnectionId> attempts;
};

}  // namespace

TEST_CASE("attempts: the first to get a response is used, and the others are closed") {
  for (const bool has_tls : {false, true}) {
    for (size_t winner = 0; winner < 5; ++winner) {
      Balanced s(has_tls);
      s.run(2000);
      REQUIRE(s.open_attempts() == 5);
      s.finish_handshake(s.attempts[winner]);
      s.finish_handshake(s.attempts[(winner + 1) % 5]);
      s.respond_as_leader(s.attempts[winner]);
      CHECK(s.find<DescribeRequest>().connection == s.attempts[winner]);
      CHECK(s.open_attempts() == 1);
    }
  }
}

TEST_CASE("attempts: they overlap even if nothing accepts them") {
  for (size_t winner = 0; winner < 2; ++winner) {
    Script s({"balancer:1"});
    s.with([&](Effects& fx) { s.core.read(1, DescribeRequest{"l"}, s.now, fx); });
    s.advance(kConnectTimeout.ms_floor() - 10);
    CHECK(s.connecting.size() == 1);
    s.advance(1600);
    REQUIRE(s.connecting.size() == 2);
    s.connecting = {s.connecting[winner]};
    s.settle_on("balancer:1");
    CHECK(s.count<DescribeRequest>() == 1);
    CHECK(s.closed.size() == 3);  // the one that timed out, and the two that lost
  }
}

TEST_CASE("attempts: only the oldest and the newest unaccepted ones stay open, but all count") {
  Blackholed s;
  for (size_t newest = 0; newest < 3 * kMaxAttempts; ++newest) {
    s.run_until_attempts(newest + 1);
    const size_t oldest = newest - newest % kMaxAttempts;
    CHECK(s.open_attempts() == std::set{oldest, newest});
  }
}

TEST_CASE("attempts: an accepted one stays open beside the two unaccepted ones") {
  for (const size_t accepted : {0, 1}) {
    Blackholed s;
    s.run_until_attempts(2);
    s.with([&](Effects& fx) { s.core.on_progress(s.attempts[accepted], s.now, fx); });
    s.run_until_attempts(5);
    CHECK(s.open_attempts() == std::set<size_t>{0, 1, 4});
  }
}

TEST_CASE("attempts: the oldest stays open after it has asked for a relay") {
  Blackholed s;
  s.run_until_attempts(2);
  s.with([&](Effects& fx) { s.core.on_needs_relay(s.attempts[0], false, s.now, fx); });
  s.run_until_attempts(3);
  CHECK(s.open_attempts() == std::set<size_t>{0, 2});
}

TEST_CASE("attempts: an unaccepted one gets a round trip before the next one closes it") {
  const auto lifetime_ms = [](std::optional<int64_t> earlier_round_trip_ms) {
    Blackholed s(earlier_round_trip_ms);
    CHECK(s.run_until_attempts(2) < 500);  // this closes nothing
    return s.run_until_attempts(3);
  };
  CHECK(lifetime_ms(1) < 500);
  CHECK(lifetime_ms(1200) > 1200);
  CHECK(lifetime_ms(std::nullopt) > 700);
}

TEST_CASE("attempts: a status call reconnects after a timeout, and still takes a late response") {
  for (size_t winner = 0; winner < 2; ++winner) {
    Script s({"name:1"});
    s.with([&](Effects& fx) { s.core.status(1, s.now, fx); });
    s.accept_all();
    s.advance(kDeadConnection.ms_floor() + 100);
    REQUIRE(s.connecting.size() == 1);
    CHECK(s.after_timeouts == std::set{s.connecting[0].first});
    s.accept_all();
    const auto asked = winner == 0 ? s.sent.front() : s.sent.back();
    s.respond(asked.request, StatusResponse{.node = {.id = 1}, .cell = 1});
    CHECK(std::holds_alternative<CellStatus>(s.outcome(1)));
    CHECK(s.closed.size() == 1);
  }
}

TEST_CASE("attempts: a long status call keeps a limited number open") {
  Script s({"name:1"}, /*request_timeout_ms=*/100'000);
  s.with([&](Effects& fx) { s.core.status(1, s.now, fx); });
  while (!s.completed(1)) {
    s.advance(1000);
    CHECK(s.connecting.size() <= 2);
  }
}

TEST_CASE("attempts: their number is limited, and all time out with the last one") {
  for (const bool has_tls : {false, true}) {
    Balanced s(has_tls);
    s.run(6000);
    CHECK(s.open_attempts() == kMaxAttempts);
    s.run_until_attempts(kMaxAttempts + 1);
    CHECK(s.open_attempts() == 1);
  }
}

TEST_CASE("attempts: they don't overlap while the client has time to wait") {
  Balanced s(/*tls=*/true, /*timeout_ms=*/60'000);
  s.run_until_attempts(3);
  CHECK(s.open_attempts() == 1);
}

TEST_CASE("attempts: one that fails leaves the others open") {
  for (const size_t failing : {0, 2}) {
    Balanced s(/*tls=*/true);
    s.run_until_attempts(3);
    s.with([&](Effects& fx) { s.core.on_disconnected(s.attempts[failing], "reset", s.now, fx); });
    s.finish_handshake(s.attempts[1]);
    s.respond_as_leader(s.attempts[1]);
    CHECK(s.core.router().leader() == s.attempts[1]);
    CHECK(!s.closed.contains(s.attempts[failing]));  // the router has forgotten it
  }
}

TEST_CASE("attempts: no more start once a node has closed or rejected one") {
  Balanced s(/*tls=*/true);
  s.run_until_attempts(2);
  const Failure rejected{Code::unauthenticated, "bad certificate"};
  SUBCASE("closed") {
    s.with([&](Effects& fx) { s.core.on_disconnected(s.attempts[0], "reset", s.now, fx); });
  }
  SUBCASE("rejected") {
    s.with([&](Effects& fx) { s.core.on_turned_away(s.attempts[0], rejected, s.now, fx); });
  }
  s.run(1000);
  CHECK(s.attempts.size() == 2);
  s.with([&](Effects& fx) { s.core.on_turned_away(s.attempts[1], rejected, s.now, fx); });
  CHECK(s.failure(1) == Code::unauthenticated);
}

TEST_CASE("attempts: the transport's request for a relay is answered for an earlier one too") {
  Balanced s(/*tls=*/true);
  s.run_until_attempts(2);
  s.with([&](Effects& fx) { s.core.on_needs_relay(s.attempts[0], false, s.now, fx); });
  CHECK(s.relays.size() == 1);
}

TEST_CASE("attempts: an idle client keeps one connection, and uses it for its next call") {
  for (const size_t count : {1, 3}) {
    Balanced s(/*tls=*/true);
    s.run_until_attempts(count);
    s.with([&](Effects& fx) { s.core.cancel(s.read, s.now, fx); });
    s.finish_handshake(s.attempts[0]);
    if (count > 1) s.respond_as_leader(s.attempts[0]);
    s.advance(1000);
    s.begin_read();
    s.run(100);
    CHECK(s.open_attempts() == 1);
    REQUIRE(!s.sent.empty());
    CHECK(s.sent.back().connection == s.attempts[0]);
  }
}

TEST_CASE("attempts: a status call is repeated on the connection that wins") {
  Balanced s(/*tls=*/false);
  s.run_until_attempts(2);
  s.with([&](Effects& fx) { s.core.status(2, s.now, fx); });
  s.respond_as_leader(s.attempts[0]);
  s.respond(s.find<StatusRequest>().request, StatusResponse{.node = {.id = 1}, .cell = 1});
  CHECK(s.completed(2));
}

TEST_CASE("attempts: a shutdown closes them") {
  Balanced s(/*tls=*/true);
  s.run_until_attempts(3);
  s.with([&](Effects& fx) { s.core.shut_down(s.now, fx); });
  CHECK(s.open_attempts() == 0);
}

TEST_CASE("attempts: they don't overlap at a member's address, or while another node responds") {
  const auto connections_to_a = [](std::vector<std::string> endpoints, std::string_view stopped) {
    Stage s(std::move(endpoints));
    s.begin_session();
    s.elect(0);
    for (const char name : stopped) s.nodes[name].is_stopped = true;
    const int before = s.nodes['a'].dialled;
    s.run_until([&] { return s.nodes['a'].dialled > before; });
    s.run(600);
    return s.nodes['a'].dialled - before;
  };
  CHECK(connections_to_a({"a:2"}, "abc") == 2);
  CHECK(connections_to_a({"a:1"}, "abc") == 1);
  CHECK(connections_to_a({"a:2"}, "a") == 1);
}

}  // namespace holdfast::client

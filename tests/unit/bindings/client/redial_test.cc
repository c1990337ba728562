// An overdue connection stays beside a new one, and the first to answer takes all calls (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

// The leader's answers have stopped, and the client has dialled it anew.
struct Overdue : Stage {
  Overdue() {
    hold(session, 900);
    nodes['a'].is_stopped = true;
    renewal = await<RenewRequest>();
    run_until([this] { return nodes['a'].dialled == 2; });
  }
  bool is_open(ConnectionId connection) const { return !address_of(connection).empty(); }
  bool is_renewed() {
    return core.session(session)->deadline > now + base::Duration::from_ms(3000);
  }

  const SessionId session = begin_session();
  const ConnectionId old = open.at("a:1");
  Sent renewal;
};

}  // namespace

TEST_CASE_FIXTURE(Overdue, "redial: the old connection answers first") {
  run(4500);
  REQUIRE(nodes['a'].dialled > 2);
  CHECK(find<RenewRequest>().connection == old);
  CHECK(!is_renewed());
  respond(renewal.request, RenewResponse{{true}});
  CHECK(is_renewed());
  CHECK(open.at("a:1") == old);
  CHECK(older.empty());
  nodes['a'].is_stopped = false;
  release(2, session, 900);
  CHECK(await<locks::Release>().connection == old);
}

TEST_CASE_FIXTURE(Overdue, "redial: the new connection answers first") {
  release(2, session, 900);
  jammed = old;
  nodes['a'].is_stopped = false;
  run(0);
  CHECK(!is_open(old));
  CHECK(find<RenewRequest>().connection == open.at("a:1"));
  CHECK(find<locks::Release>().connection == open.at("a:1"));
}

TEST_CASE_FIXTURE(Overdue, "redial: the old one closes when its first renewal is a TTL old") {
  const base::Instant sent_at = core.session(session)->good_sent + ttl_of(10'000) / 3;
  run_until([this] { return !is_open(old); });
  CHECK((now - sent_at).ms_floor() >= 10'000);
  CHECK((now - sent_at).ms_floor() <= 10'020);
}

TEST_CASE_FIXTURE(Overdue, "redial: a failure of the new connection fails nothing") {
  list(2);
  const ConnectionId dialled = open.at("a:1");
  SUBCASE("it is cut") {
    cut("a:1");
  }
  SUBCASE("it is turned away") {
    with([&](Effects& fx) {
      core.on_turned_away(dialled, {Code::unauthenticated, "no"}, now, fx);
    });
  }
  CHECK(!completed(2));
  respond(renewal.request, RenewResponse{{true}});
  CHECK(core.session(session)->good_sent > now - ttl_of(2000));
}

TEST_CASE_FIXTURE(Overdue, "redial: a follower behind a balancer doesn't answer for the leader") {
  const auto asked = std::ranges::find(sent, open.at("a:1"), &Sent::connection);
  respond(asked->request, nodes['b'].status);
  CHECK(is_open(old));
  elect(3);
  run_until([this] { return leader() == "c:1"; });
  CHECK(!is_open(old));
}

TEST_CASE_FIXTURE(Overdue, "redial: another leader gets the renewals, and the old one none") {
  elect(2);
  run(0);
  CHECK(count<RenewRequest>() == 1);
  CHECK(address_of(find<RenewRequest>().connection) == "b:1");
}

TEST_CASE("redial: a read that any node can answer leaves an overdue connection") {
  Stage s;
  s.begin_session();
  s.nodes['a'].is_stopped = true;
  s.list(2, /*stale=*/true);
  s.await<RenewRequest>();
  s.run_until([&] { return s.older.contains("a:1"); });
  CHECK(s.address_of(s.find<KeysRequest>().connection) != "a:1");
}

TEST_CASE("redial: a leader's second address doesn't make the client drop its renewals") {
  Stage s({"a:1", "a:2"});
  s.begin_session();
  const Script::Sent renewal = s.await<RenewRequest>();
  s.jammed = renewal.connection;
  s.run_until([&] { return s.count<RenewRequest>() == 2; });
  CHECK(s.find<RenewRequest>().connection != renewal.connection);
  CHECK(std::ranges::count(s.sent, renewal.request, &Script::Sent::request) == 1);
}

TEST_CASE("redial: a leader's address is kept, although the client knows it by another one") {
  Stage s({"a:2", "b:1"});
  s.list(2);
  s.jammed = s.connecting.front().first;
  s.respond(s.await<KeysRequest>().request, KeysPage{});
  s.jammed = 0;
  s.begin_session();
  const Script::Sent renewal = s.await<RenewRequest>();
  s.run(500);  // it asks the leader, and hears of the members anew
  REQUIRE(s.leader() == "a:1");
  s.nodes['a'].is_stopped = true;
  s.run(6000);
  CHECK(s.address_of(renewal.connection) == "a:1");
}

TEST_CASE_FIXTURE(Stage, "redial: a session that renews often does so also without answers") {
  const SessionId session = begin_session();
  core.renew_every(session, ttl_of(500), now);
  run(3100);
  CHECK(count<RenewRequest>() == 6);
}

TEST_CASE_FIXTURE(Stage, "redial: after a renewal a lost member is dialled, now and then") {
  const SessionId session = begin_session();
  core.renew_every(session, ttl_of(500), now);
  const auto renew_for = [this](int64_t ms) {
    for (const base::Instant end = now + ttl_of(ms); now < end;) {
      respond(await<RenewRequest>().request, RenewResponse{{true}});
    }
  };
  kill('b');
  renew_for(10'000);
  CHECK(nodes['b'].dialled == 4);
  nodes['b'].is_down = false;
  renew_for(4000);
  CHECK(open.contains("b:1"));
}

TEST_CASE_FIXTURE(Stage, "redial: a lost member's slow handshake isn't begun anew") {
  begin_session();
  kill('b');
  respond(await<RenewRequest>().request, RenewResponse{{true}});
  const ConnectionId dialled = connecting.at(0).first;
  const auto renew_twice = [this] {
    for (int i = 0; i < 2; ++i) {
      advance(3340);
      respond(find<RenewRequest>().request, RenewResponse{{true}});
    }
  };
  SUBCASE("if it has begun") {
    with([&](Effects& fx) { core.on_progress(dialled, now, fx); });
    renew_twice();
    CHECK(connecting.at(0).first == dialled);
  }
  SUBCASE("but a silent dial is") {
    renew_twice();
    CHECK(connecting.at(0).first != dialled);
  }
}

TEST_CASE_FIXTURE(Stage, "redial: no relay is asked for a dead leader, but for the next one") {
  begin_session();
  run(100);
  elect(0);
  cut("a:1");
  advance(60);
  with([&](Effects& fx) { core.on_needs_relay(connecting.at(0).first, false, now, fx); });
  CHECK(relays == std::vector<std::string>{""});
  connecting.clear();  // that dial stays silent
  elect(1);
  run(100);
  REQUIRE(relays.size() == 2);
  CHECK(!relays.back().empty());
}

TEST_CASE_FIXTURE(Stage, "redial: a lost member gets a relay only when a call needs it") {
  begin_session();
  kill('b');
  respond(await<RenewRequest>().request, RenewResponse{{true}});
  REQUIRE(connecting.size() == 1);
  with([&](Effects& fx) { core.on_needs_relay(connecting[0].first, false, now, fx); });
  CHECK(relays == std::vector<std::string>{""});
  with([&](Effects& fx) { core.status(2, now, fx); });
  CHECK(relays.size() == 2);
  CHECK(!relays.back().empty());
}

}  // namespace holdfast::client

// After a failover, a client neither waits for a busy leader's status nor adds to its load (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

// Node a led. Node b will be elected, but its status responses are stuck in a queue.
struct BusyLeader : Stage {
  BusyLeader() { run(100); }

  void lose_leader() {
    elect(0);
    kill('a');
    run(100);
    nodes['b'].is_stopped = true;
  }
  // Node b restarts as a follower.
  void restart_follower() {
    kill('b');
    nodes['b'].is_down = false;
  }
  size_t statuses_at(const std::string& address) const {
    return std::ranges::count_if(sent, [&](const Sent& one) {
      return std::holds_alternative<StatusRequest>(one.body) &&
             address_of(one.connection) == address;
    });
  }
  int64_t ms_left() { return (core.session(session)->deadline - now).ms_floor(); }

  const SessionId session = begin_session();
};

}  // namespace

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a follower's report is enough to renew") {
  run(3000);
  lose_leader();
  run(300);
  elect(2);
  run(0);
  const Sent renewal = find<RenewRequest>();
  CHECK(address_of(renewal.connection) == "b:1");
  run(500);  // a ping would be due, but the long poll serves as one
  respond(renewal.request, RenewResponse{{true}});
  CHECK(ms_left() > 9000);
  CHECK(statuses_at("b:1") == 1);

  nodes['b'].status.config_version = 7;
  nodes['b'].is_stopped = false;
  run(0);
  CHECK(core.router().config_version() == 7);
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a report is ignored unless its ballot is newer") {
  const base::Ballot known = core.router().cell().ballot;
  lose_leader();
  elect(2);
  nodes['c'].status.ballot = known;
  run(100);
  CHECK(core.router().leader() == 0);
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a report doesn't replace the check of the cell") {
  restart_follower();
  nodes['b'].is_stopped = true;
  lose_leader();
  elect(2);
  run(4000);
  CHECK(open.contains("b:1"));
  CHECK(count<RenewRequest>() == 0);
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a report doesn't hide a dead connection") {
  acquire(2, session, std::nullopt);
  lose_leader();
  nodes['b'].is_stopped = false;
  jammed = open.at("b:1");
  elect(2);
  run(0);
  CHECK(core.router().leader() == jammed);
  CHECK(run_until([this] { return open.at("b:1") != jammed; }) < 3500);
  // Node c has repeated its report, but the client hasn't returned to the silent connection.
  const std::string doubt = "searching for the leader, since b:1 does not respond";
  CHECK(std::ranges::count(log, doubt, &Effects::LogRecord::text) == 1);
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a short lease keeps the search going") {
  with([&](Effects& fx) { core.open(2, {3000, {}, true}, now, fx); });
  respond(find<locks::OpenLease>().request,
          locks::Answer(locks::LeaseOpened{{501}, 3000, "secret"}));
  REQUIRE(completed(2));
  lose_leader();
  nodes['b'].is_stopped = false;
  jammed = open.at("b:1");
  elect(2);
  run(0);
  CHECK(core.router().leader() == 0);
  CHECK(run_until([this] { return open.at("b:1") != jammed; }) < 1500);
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: so does a holder that stops before its deadline") {
  core.set_stop_margin(session, base::Duration::from_ms(7000));
  lose_leader();
  elect(2);
  run(0);
  CHECK(ms_left() > 9000);
  CHECK(core.router().leader() == 0);
}

TEST_CASE("busy leader: a distant holder needs more time left to follow a report") {
  const auto follows_report = [](int64_t round_trip_ms) {
    Stage s;
    for (auto& [name, node] : s.nodes) node.round_trip_ms = round_trip_ms;
    const SessionId session = s.begin_session();
    s.core.set_stop_margin(session, base::Duration::from_ms(5500));
    s.elect(0);
    s.kill('a');
    s.run(100);
    s.nodes['b'].is_stopped = true;
    s.elect(2);
    s.run(300);
    return s.core.router().leader() != 0;
  };
  CHECK(follows_report(0));
  CHECK(!follows_report(300));
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a node that isn't active yet causes no busy loop") {
  run(3000);
  lose_leader();
  run(300);
  elect(2);
  int rejected = 0;
  for (int step = 0; step < 100; ++step) {
    run(10);
    for (; count<RenewRequest>() > 0; ++rejected) {
      respond(find<RenewRequest>().request, not_leader());
    }
  }
  CHECK(rejected == kMaxHops);
  nodes['b'].is_stopped = false;
  run(0);
  CHECK(address_of(find<RenewRequest>().connection) == "b:1");
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a restarted node's connection is identified early") {
  restart_follower();
  const int before = nodes['b'].answered;
  respond(await<RenewRequest>().request, RenewResponse{{true}});
  run(0);
  CHECK(nodes['b'].answered == before + 1);
  lose_leader();
  elect(2);
  run(0);
  CHECK(leader() == "b:1");
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: a connection that it has just accepted gets time") {
  run(3000);
  restart_follower();
  nodes['b'].is_stopped = true;
  lose_leader();
  elect(2);
  run_until([this] { return open.contains("b:1"); });
  const int dialled = nodes['b'].dialled;
  const int64_t left_ms = ms_left();
  CHECK(run_until([&] { return nodes['b'].dialled > dialled; }) > left_ms * 7 / 10);

  SUBCASE("if that connection was dead, the next one still saves the lease") {
    jammed = older.at("b:1");
    nodes['b'].is_stopped = false;
    respond(await<RenewRequest>().request, RenewResponse{{true}});
    CHECK(ms_left() > 9000);
  }
}

TEST_CASE_FIXTURE(BusyLeader, "busy leader: one that freezes doesn't delay finding the next") {
  run(3000);
  SUBCASE("while the client waits for its first status") {
    restart_follower();
    nodes['b'].is_stopped = true;
  }
  SUBCASE("after the client has followed the report") {}
  lose_leader();
  elect(2);
  run(300);
  elect(3);
  CHECK(run_until([this] { return leader() == "c:1"; }) <= 700);
}

}  // namespace holdfast::client

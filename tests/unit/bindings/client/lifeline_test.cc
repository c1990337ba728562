// Renewals don't wait behind a client's own bulk (G11).
#include "tests/unit/bindings/client/stage.h"

namespace holdfast::client {

namespace {

struct Holding : Stage {
  // Answers the next renewal, and returns where it went.
  std::string renew() {
    const Sent renewal = await<RenewRequest>();
    std::string address = address_of(renewal.connection);
    respond(renewal.request, RenewResponse{{true}});
    return address;
  }
  bool renews_at(const std::string& address) const {
    return std::ranges::any_of(sent, [&](const Sent& one) {
      return std::holds_alternative<RenewRequest>(one.body) &&
             address_of(one.connection) == address;
    });
  }

  const SessionId session = begin_session();
};

}  // namespace

TEST_CASE_FIXTURE(Holding, "lifeline: it is there during bulk, and only then") {
  put(2, 100);
  list(3);
  CHECK(renew() == "a:1");
  SUBCASE("of writes") {
    put(4, 60'000);
  }
  SUBCASE("of reads") {
    download(100);
  }
  jammed = 0;
  CHECK(renew() == "a:1+");
  for (int i = 0; i < 10; ++i) renew();
  CHECK(!open.contains("a:1+"));
  CHECK(nodes['a'].dialled == 2);
}

TEST_CASE_FIXTURE(Stage, "lifeline: a client without leases has none") {
  list(1);
  await<KeysRequest>();
  download(1000);
  CHECK(nodes['a'].dialled == 1);
}

TEST_CASE_FIXTURE(Holding, "lifeline: a renewal that is stuck behind unseen answers is repeated") {
  SUBCASE("the core's") {}
  SUBCASE("the program's") {
    with([&](Effects& fx) { core.renew(3, {session, {}}, now, fx); });
  }
  await<RenewRequest>();
  list(2);
  CHECK(run_until([&] { return renews_at("a:1+"); }) <= 650);
}

TEST_CASE_FIXTURE(Holding, "lifeline: it works while the first connection is silent") {
  put(2, 1'000'000);
  jammed = open.at("a:1");
  for (int i = 0; i < 4; ++i) CHECK(renew() == "a:1+");
  CHECK(find<locks::Txn>().connection == jammed);
}

TEST_CASE_FIXTURE(Holding, "lifeline: if it fails, renewals take the first connection") {
  put(2, 60'000);
  run(10);
  nodes['a'].is_down = true;  // as at its limit of connections
  SUBCASE("with a word") {
    cut("a:1+");
  }
  SUBCASE("in silence") {}
  CHECK(run_until([&] { return renews_at("a:1"); }) <= 5000);
  CHECK(nodes['a'].dialled < 15);
}

TEST_CASE_FIXTURE(Holding, "lifeline: an overdue one stays beside its successor") {
  put(2, 1'000'000);
  const Sent renewal = await<RenewRequest>();
  nodes['a'].is_stopped = true;
  run_until([&] { return older.contains("a:1+"); });
  SUBCASE("and may answer first") {
    respond(renewal.request, RenewResponse{{true}});
    CHECK(open.at("a:1+") == renewal.connection);
  }
  SUBCASE("until that answers") {
    nodes['a'].is_stopped = false;
    run(0);
    CHECK(address_of(renewal.connection).empty());
  }
  CHECK(!older.contains("a:1+"));
}

TEST_CASE_FIXTURE(Holding, "lifeline: a dead one costs no lease") {
  put(2, 500'000);
  run(10);
  const ConnectionId first = open.at("a:1");
  const ConnectionId dead = open.at("a:1+");
  nodes['a'].is_down = true;  // no new connection can be had
  SUBCASE("that is renewed by hand") {
    with([&](Effects& fx) { core.renew(3, {session, {}}, now, fx); });
    REQUIRE(find<RenewRequest>().connection == dead);
    CHECK(run_until([&] { return find<RenewRequest>().connection == first; }) < 3000);
  }
  SUBCASE("while the first connection is dead too, and has an upload") {
    jammed = first;
    CHECK(run_until([&] { return !core.router().node_of(first); }) < 7500);
  }
}

TEST_CASE_FIXTURE(Holding, "lifeline: it doesn't end while it owes an answer") {
  put(2, 60'000);
  respond(await<locks::Txn>().request, locks::Answer(locks::TxnDone{}));
  for (int i = 0; i < 8; ++i) renew();
  const Sent late = await<RenewRequest>();
  REQUIRE(address_of(late.connection) == "a:1+");
  nodes['a'].is_stopped = true;
  run(6000);
  CHECK(address_of(late.connection) == "a:1+");
}

TEST_CASE_FIXTURE(Holding, "lifeline: another node at the leader's address gets no renewal") {
  put(2, 60'000);
  accept_all();
  StatusResponse status = nodes['a'].status;
  SUBCASE("behind a balancer") {
    status.node.id = 2;
  }
  SUBCASE("of another cell") {
    ++status.cell;
  }
  respond(find<StatusRequest>().request, status);
  CHECK(!open.contains("a:1+"));
  CHECK(detours.contains(await<RenewRequest>().connection));
}

TEST_CASE_FIXTURE(Holding, "lifeline: the last bytes of a stopped leader don't hide the next one") {
  list(2);
  download(100);
  nodes['a'].is_stopped = true;
  elect(2);
  download(3900);
  CHECK(renews_at("b:1"));
  CHECK(!open.contains("a:1+"));
}

TEST_CASE_FIXTURE(Holding, "lifeline: a new leader gets the renewal before the bulk") {
  put(2, 60'000);
  respond(await<RenewRequest>().request, not_leader("b:1"));
  CHECK(renews_at("b:1"));
  CHECK(address_of(find<locks::Txn>().connection) == "b:1");
  CHECK(find<RenewRequest>().request < find<locks::Txn>().request);
}

TEST_CASE_FIXTURE(Holding,
                  "outbox: writes wait for room in bytes, and keep their order with locks") {
  hold(session, 900);
  for (Ref ref = 10; ref < 16; ++ref) put(ref, kMaxBytesUnderWay / 4);
  release(2, session, 900);
  acquire(3, session, std::nullopt);
  CHECK(count<locks::Txn>() == 4);
  CHECK(count<locks::Release>() + count<locks::Acquire>() == 0);
  CHECK(renew() == "a:1+");
  for (int i = 0; i < 2; ++i) respond(find<locks::Txn>().request, locks::Answer(locks::TxnDone{}));
  CHECK(find<locks::Release>().request < find<locks::Acquire>().request);
}

}  // namespace holdfast::client

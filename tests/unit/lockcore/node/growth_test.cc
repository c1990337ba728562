// Disks that are nearly full: nothing is added that stays, what ends or goes on isn't held up, and
// a cell that can do without the full ones does.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;
using base::ErrorCode;

namespace {

std::optional<ErrorCode> error_of(const locks::Answer& answer) {
  const auto* error = std::get_if<base::Error>(&answer);
  return error == nullptr ? std::nullopt : std::optional(error->code);
}

locks::Txn put(const std::string& key) {
  locks::Txn txn;
  txn.then = {{locks::TxnOp::Kind::kPut, key, "value", {}, false}};
  return txn;
}

locks::Txn take_away(const std::string& key) {
  locks::Txn txn;
  txn.then = {{locks::TxnOp::Kind::kDelete, key, "", {}, false}};
  return txn;
}

void fill(Bench& bench, std::initializer_list<uint32_t> nodes, bool is_short = true) {
  for (const uint32_t node : nodes) bench.node(node).on_space(is_short, bench.now());
}

}  // namespace

TEST_CASE("growth: while all disks are nearly full, what ends or goes on is let in, and no more") {
  for (const uint32_t size : {1u, 3u}) {
    CAPTURE(size);
    Bench bench(size);
    const uint32_t leader = bench.elect();
    const auto client = bench.register_client(leader);
    const auto lease = bench.open_lease(leader, client, 1, 60'000);
    const auto granted = bench.run(leader, make(client, 2, acquire(lease, "a")));
    const base::Token token = std::get<locks::Granted>(granted).tokens.at(0);
    CHECK_FALSE(error_of(bench.run(leader, make(client, 3, put("k")))));
    for (uint32_t i = 0; i < size; ++i) fill(bench, {i});
    bench.pass_ms(1'000);
    CHECK(bench.active() == leader);  // nobody could do better

    const locks::Answer refused = bench.run(leader, make(client, 4, acquire(lease, "b")));
    CHECK(error_of(refused) == ErrorCode::kResourceExhausted);
    CHECK(std::get<base::Error>(refused).message.find("nearly full") != std::string::npos);
    CHECK(error_of(bench.run(leader, make(client, 5, put("k")))) == ErrorCode::kResourceExhausted);
    locks::OpenLease open;
    open.ttl_ms = 1'000;
    open.secret = "0123456789abcdef";
    CHECK(error_of(bench.run(leader, make(client, 6, open))) == ErrorCode::kResourceExhausted);

    const ClientRef renewed = bench.renew(leader, {lease});
    bench.settle();
    CHECK(bench.answers.renewals.at(renewed).leases == std::vector{Renewal::kAlive});
    CHECK_FALSE(error_of(bench.run(leader, make(client, 7, locks::Release{lease, "a", token}))));
    CHECK_FALSE(error_of(bench.run(leader, make(client, 8, take_away("k")))));
    bench.register_client(leader);  // who wants to release something may have to be one first

    for (uint32_t i = 0; i < size; ++i) fill(bench, {i}, false);
    bench.pass_ms(1'000);
    CHECK_FALSE(error_of(bench.run(leader, make(client, 9, put("k")))));
  }
}

TEST_CASE("growth: a leader whose disk alone is nearly full hands over, and nobody is refused") {
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const auto client = bench.register_client(leader);
  fill(bench, {leader});
  // The library asks again, and finds the next leader.
  CHECK(error_of(bench.run(leader, make(client, 1, put("k")))) == ErrorCode::kUnavailable);
  bench.pass_ms(600);
  REQUIRE(bench.active());
  const uint32_t next = *bench.active();
  CHECK(next != leader);
  CHECK_FALSE(error_of(bench.run(next, make(client, 1, put("k")))));
  // The second one's: a majority would be in danger.
  fill(bench, {next});
  bench.pass_ms(3'000);
  REQUIRE(bench.active());
  CHECK(error_of(bench.run(*bench.active(), make(client, 2, put("k")))) ==
        ErrorCode::kResourceExhausted);
}

TEST_CASE("growth: followers whose disks are nearly full count, once they are a majority") {
  Bench bench(3);
  const uint32_t leader = bench.elect();
  const auto client = bench.register_client(leader);
  fill(bench, {(leader + 1) % 3});
  bench.pass_ms(1'000);
  CHECK_FALSE(error_of(bench.run(leader, make(client, 1, put("k")))));
  fill(bench, {(leader + 2) % 3});
  bench.pass_ms(1'000);
  const locks::Answer refused = bench.run(leader, make(client, 2, put("k")));
  CHECK(error_of(refused) == ErrorCode::kResourceExhausted);
  CHECK(std::get<base::Error>(refused).message.find("the disks of nodes") != std::string::npos);
}

TEST_CASE("growth: a command that was let in before the disk ran short is refused when it is due") {
  Bench bench(1);
  bench.elect();
  const auto client = bench.register_client(0);
  bench.disk_stalled[0] = true;
  const ClientRef proposed = bench.command(0, {{client, 1, 1, {}}, put("a")});
  bench.settle();
  const ClientRef queued = bench.command(0, {{client, 2, 1, {}}, put("b")});
  bench.settle();
  fill(bench, {0});
  bench.disk_stalled[0] = false;
  bench.settle();
  CHECK_FALSE(error_of(bench.answers.commands.at(proposed)));
  CHECK(error_of(bench.answers.commands.at(queued)) == ErrorCode::kResourceExhausted);
  CHECK_FALSE(bench.node(0).table().key("b").has_value());
}

TEST_CASE("growth: with small records, apply waits for state.db after 1000 events or 1 MiB") {
  for (const size_t value_bytes : {1, 60'000}) {
    const size_t keys = value_bytes == 1 ? 100 : 2;
    CAPTURE(value_bytes);
    Bench bench(1);
    const auto client = bench.register_client(bench.elect());
    bench.node(0).keep_records_small(true);
    bench.record_stalled[0] = true;
    std::vector<ClientRef> refs;
    for (uint64_t number = 1; number <= 40; ++number) {
      locks::Txn txn;
      for (size_t key = 0; key < keys; ++key) {
        txn.then.push_back({locks::TxnOp::Kind::kPut,
                            std::to_string(key),
                            std::string(value_bytes, 'v'),
                            {},
                            false});
      }
      refs.push_back(bench.command(0, make(client, number, txn)));
      bench.settle();
    }
    CHECK_FALSE(bench.answers.commands.contains(refs[20]));  // one record in progress, one waiting

    const ClientRef renewal = bench.renew(0, {});
    bench.settle();
    CHECK(bench.answers.renewals.contains(renewal));

    bench.record_stalled[0] = false;
    bench.pass_ms(100);
    for (const ClientRef ref : refs) CHECK_FALSE(error_of(bench.answers.commands.at(ref)));
  }
}

// The small parts in lockcore/paxos/consensus, and Founding, each on its own.
#include <doctest/doctest.h>

#include <initializer_list>

#include "lockcore/paxos/consensus/confirm.h"
#include "lockcore/paxos/consensus/fan_out.h"
#include "lockcore/paxos/consensus/read_index.h"
#include "lockcore/paxos/consensus/transfer.h"
#include "lockcore/paxos/members/founding.h"
#include "tests/unit/lockcore/paxos/parts/bench.h"

namespace holdfast::paxos::test {
namespace {

// By index in the electorate. The leader is 0.
VoterSet voter_set(std::initializer_list<size_t> voters) {
  VoterSet set;
  for (const size_t voter : voters) set.add(voter);
  return set;
}

}  // namespace

TEST_CASE_FIXTURE(PartBench, "confirm rounds: only an echo of a later message confirms") {
  using Round = ConfirmRounds::Round;
  ConfirmRounds rounds(options, members.electorate(), 0, now);
  rounds.want();
  REQUIRE(rounds.start_round(now) == Round::kHeartbeat);
  const base::Confirm before = rounds.stamp();
  const base::Confirm wanted = rounds.want();
  CHECK(rounds.start_round(now) == Round::kNone);  // one round is under way already
  rounds.on_echo(1, before, now);
  rounds.on_echo(1, wanted, now);  // no message has carried it yet
  CHECK(rounds.confirmed() < wanted);
  REQUIRE(rounds.start_round(now) == Round::kWanted);
  rounds.on_echo(2, rounds.stamp(), now);
  CHECK(rounds.confirmed() == wanted);
}

TEST_CASE_FIXTURE(PartBench, "confirm rounds: a heartbeat that no request wanted holds none back") {
  using Round = ConfirmRounds::Round;
  ConfirmRounds rounds(options, members.electorate(), 0, now);
  REQUIRE(rounds.start_round(now) == Round::kHeartbeat);
  rounds.want();
  CHECK(rounds.start_round(now) == Round::kWanted);
}

TEST_CASE_FIXTURE(PartBench, "fan-out: the fastest quorum is preferred until it is late") {
  FanOut fan_out(options, 0);
  const VoterSet linked = voter_set({1, 2});
  CHECK(fan_out.for_proposals(linked, {{1}, {1}}, now) == linked);
  fan_out.on_chosen({1}, linked, 1, {});  // voter 2 was the faster one
  const FanOut::Progress sent{{2}, {2}};
  CHECK(fan_out.for_proposals(linked, sent, now) == voter_set({2}));
  now = fan_out.next_tick();
  SUBCASE("it has answered") {
    CHECK(fan_out.on_tick(linked, sent, sent, now).has_value());
    CHECK(fan_out.for_round(linked, sent, now) == voter_set({2}));
  }
  SUBCASE("it has answered, and more was proposed") {
    CHECK_FALSE(fan_out.on_tick(linked, {{3}, {3}}, sent, now).has_value());
  }
  SUBCASE("it is late") {
    CHECK(fan_out.on_tick(linked, sent, {{1}, {1}}, now).value().heartbeat_to == voter_set({1}));
    CHECK(fan_out.for_round(linked, sent, now) == linked);
  }
}

TEST_CASE_FIXTURE(PartBench, "read index: a read never joins a question that is already sent") {
  ReadIndexClient client(options);
  const uint64_t first = client.want();
  CHECK(client.want() == first);
  client.finish_turn(kNode2, now, fx);
  const uint64_t second = client.want();
  CHECK(second > first);
  client.finish_turn(kNode2, now, fx);
  CHECK(take<ReadIndexQuery>().size() == 1);
  CHECK_FALSE(client.on_reply(kNode2, {{1, kNode2}, options.process_nonce + 1, first, {9}}));
  CHECK(client.on_reply(kNode2, {{1, kNode2}, options.process_nonce, first, {9}}));
  client.finish_turn(kNode2, now, fx);
  CHECK(take<ReadIndexQuery>().at(0).number == second);
}

TEST_CASE("read index: the leader answers a question when its round is confirmed") {
  ReadIndexServer server;
  server.add(kNode2, {77, 1}, {5});
  CHECK(server.is_repeated(kNode2, {77, 1}));
  CHECK_FALSE(server.is_repeated(kNode2, {78, 1}));  // from a new process
  CHECK(server.take_confirmed({4}).empty());
  CHECK(server.take_confirmed({5}).size() == 1);
  CHECK(server.take_confirmed({5}).empty());
}

TEST_CASE_FIXTURE(PartBench, "transfer: TakeOver is repeated until an election timeout passes") {
  Transfer transfer(options, kNode2, now);
  CHECK(transfer.is_time_to_send(now));
  CHECK_FALSE(transfer.is_time_to_send(now));
  CHECK(transfer.is_time_to_send(transfer.next_tick(now)));
  CHECK_FALSE(transfer.has_failed(now));
  CHECK(transfer.has_failed(now + options.election));
}

TEST_CASE_FIXTURE(PartBench, "transfer: the successor is the voting peer that lags least") {
  const ClockWatch clocks(options);
  const SpaceWatch space(options);
  const Successors successors{members, clocks, space, {10}, now};
  CHECK(successors.best() == nullptr);
  hear_all();
  members.find(kNode3)->accepted = {10};
  CHECK(successors.best() == members.find(kNode3));
  members.find(kNode3)->mends = true;
  CHECK(successors.best() == members.find(kNode2));
  CHECK(successors.check(kNode3).has_value());
}

TEST_CASE_FIXTURE(PartBench, "founding: each step is durable before the node acts on it") {
  const base::Config config = founded().config;
  const Options second{.self = kNode2, .cluster = config.members};
  const base::RecoveredLog empty{.self = kNode2, .incarnation = {12}};
  WriteGate gate(empty, second.election);
  Membership listed(second, empty, {}, {});
  Founding founding(second, empty, listed, gate);
  const auto sync = [&] {
    gate.seal(now, fx);
    gate.written(gate.last(), {}, fx);
    return founding.on_written(now, fx);
  };
  founding.on_propose(kNode3, {config, {}}, now, fx);  // node 1 is the proposer
  CHECK(founding.state() == base::FoundingState::kEmpty);
  founding.on_propose(kNode1, {config, {}}, now, fx);
  CHECK(fx.messages.empty());
  CHECK_FALSE(sync());
  CHECK(take<FoundAck>().size() == 1);
  founding.on_commit({config.cell});
  CHECK_FALSE(founding.on_written(now, fx));
  CHECK(sync());
}

}  // namespace holdfast::paxos::test

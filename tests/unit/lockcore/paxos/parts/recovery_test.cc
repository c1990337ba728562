// The parts in lockcore/paxos/catch_up, each on its own.
#include <doctest/doctest.h>

#include "lockcore/paxos/catch_up/catch_up.h"
#include "lockcore/paxos/catch_up/fetch_server.h"
#include "lockcore/paxos/catch_up/mending.h"
#include "lockcore/paxos/catch_up/snapshot_receiver.h"
#include "lockcore/paxos/catch_up/snapshot_sender.h"
#include "tests/unit/lockcore/paxos/parts/bench.h"

namespace holdfast::paxos::test {
namespace {

// Ten bytes of a snapshot of slot 50, which has twenty.
base::SnapshotPart snapshot_part(uint64_t offset) {
  base::SnapshotPart part{7, {50}, 20, offset, std::make_shared<std::string>(10, 'x'), 0};
  part.checksum = checksum_of(part);
  return part;
}

}  // namespace

TEST_CASE_FIXTURE(PartBench, "catch-up: another source is asked only when the first one is late") {
  CatchUp catch_up(options);
  const CatchUp::Position at{.window_end = {100}};
  catch_up.on_chosen_elsewhere(kNode2, {500}, {}, now);
  catch_up.finish_turn(at, now, fx);
  CHECK(take<Fetch>().at(0).to == at.window_end);
  catch_up.on_chosen_elsewhere(kNode3, {500}, {}, now);
  catch_up.finish_turn(at, now, fx);
  CHECK(fx.messages.empty());
  pass(500);
  catch_up.on_chosen_elsewhere(kNode3, {500}, {}, now);
  catch_up.finish_turn(at, now, fx);
  CHECK(fx.messages.at(0).to == kNode3);
}

TEST_CASE_FIXTURE(PartBench, "catch-up: the log above a snapshot waits until that is installed") {
  CatchUp catch_up(options);
  const CatchUp::Position waiting{.window_end = {10}, .is_blocked = true, .snapshot_slot = {50}};
  catch_up.fetch_from(kNode2, {52});
  catch_up.finish_turn(waiting, now, fx);
  CHECK(take<Fetch>().at(0).from == base::Slot{51});
  FetchReply reply{{51}, {40}, {52}, {chosen_entry(51), chosen_entry(52)}};
  CHECK(catch_up.take_entries(reply, waiting).entries.empty());
  CHECK_FALSE(catch_up.has_buffered(waiting));
  const CatchUp::Position installed{.chosen_upto = {50}, .durable_upto = {50}, .window_end = {60}};
  REQUIRE(catch_up.has_buffered(installed));
  CHECK(catch_up.take_buffered(installed).size() == 2);
}

TEST_CASE_FIXTURE(PartBench, "fetch server: only chosen entries are sent, old ones from log.db") {
  WriteGate gate(founded(), options.election);
  Log log(options, founded(), {4}, gate);
  REQUIRE(log.learn(chosen_entry(5)));
  log.put(chosen_entry(6));  // only accepted
  FetchServer server(options);
  server.on_fetch(kNode2, {{5}, {6}}, log, fx);
  CHECK(take<FetchReply>().at(0).entries.size() == 1);
  server.on_fetch(kNode2, {{3}, {6}}, log, fx);
  server.on_fetch(kNode2, {{3}, {6}}, log, fx);
  REQUIRE(fx.reads.size() == 1);
  CHECK(fx.reads[0].to == base::Slot{4});
  server.on_log_read(fx.reads[0].id, {chosen_entry(3), chosen_entry(4)}, log, fx);
  CHECK(take<FetchReply>().at(0).entries.size() == 2);
}

TEST_CASE_FIXTURE(PartBench, "snapshot sender: the log stays while a receiver keeps asking") {
  SnapshotSender sender(options);
  for (int i = 0; i < 10; ++i) sender.on_fetch(kNode2, {0, 0, 10}, {30}, {29}, now, fx);
  CHECK(fx.snapshot_reads.size() == base::kSnapshotPartsInFlight);
  CHECK(sender.first_needed() == base::Slot{30});
  sender.on_read(kNode2, 0, snapshot_part(0), now, fx);
  CHECK(sender.first_needed() == base::Slot{51});
  sender.on_tick(sender.next_tick());
  CHECK(sender.first_needed() > base::Slot{1'000'000});
}

TEST_CASE_FIXTURE(PartBench, "snapshot sender: a second receiver joins while the log continues") {
  SnapshotSender sender(options);
  sender.on_fetch(kNode2, {0, 0, 10}, {30}, {45}, now, fx);
  sender.on_read(kNode2, 0, snapshot_part(0), now, fx);
  sender.on_fetch(kNode2, {0, 0, 10}, {51}, {90}, now, fx);
  CHECK(fx.snapshot_reads.back().at_least == base::Slot{90});  // it is alone
  sender.on_fetch(kNode3, {0, 0, 10}, {51}, {90}, now, fx);
  CHECK(fx.snapshot_reads.back().at_least == base::Slot{50});
}

TEST_CASE_FIXTURE(PartBench, "snapshot receiver: a lost source is awaited only to continue") {
  SnapshotReceiver receiver(options);
  receiver.request(*members.find(kNode2), members, {}, now, fx);
  receiver.on_reply(kNode2, {0, snapshot_part(0)}, {}, now, fx);
  members.find(kNode2)->connected = false;
  receiver.finish_turn(members, {}, now, fx);
  CHECK(receiver.is_under_way());
  receiver.on_peer_restarted(kNode2, now);
  receiver.finish_turn(members, {}, now, fx);
  CHECK_FALSE(receiver.is_under_way());
}

TEST_CASE_FIXTURE(PartBench, "snapshot receiver: all parts are stored, and then checked") {
  SnapshotReceiver receiver(options);
  receiver.request(*members.find(kNode2), members, {}, now, fx);
  receiver.on_reply(kNode2, {0, snapshot_part(0)}, {}, now, fx);
  receiver.finish_turn(members, {}, now, fx);
  CHECK(take<SnapshotFetch>().at(0).offset == 10);
  base::SnapshotPart damaged = snapshot_part(10);
  ++damaged.checksum;
  receiver.on_reply(kNode2, {7, damaged}, {}, now, fx);
  CHECK(fx.snapshot_writes.size() == 1);
  receiver.on_reply(kNode2, {7, snapshot_part(10)}, {}, now, fx);
  CHECK_FALSE(fx.snapshot_check);
  receiver.on_stored(7, 20, now, fx);
  CHECK(fx.snapshot_check);
  SUBCASE("it is installed") {
    REQUIRE(receiver.on_checked(7, {}));
    receiver.on_installed(fx);
    CHECK(receiver.installed() == base::Slot{50});
  }
  SUBCASE("the log has caught up in the meantime") {
    CHECK_FALSE(receiver.on_checked(7, {50}));
    CHECK_FALSE(receiver.is_under_way());
  }
  SUBCASE("the check fails, so another node is asked next") {
    receiver.on_refused(7, "damaged", now, fx);
    receiver.request(*members.find(kNode2), members, {}, now, fx);
    CHECK(receiver.source() == kNode3);
  }
}

TEST_CASE_FIXTURE(PartBench, "mending: no vote until a chosen value is durable at the lost slot") {
  base::RecoveredLog recovered = founded();
  recovered.damaged = {{1}};
  WriteGate gate(recovered, options.election);
  Log log(options, recovered, {}, gate);
  Mending mending(options, recovered, log, fx);
  CHECK_FALSE(mending.may_promise({}, log));
  CHECK(mending.may_promise({.of_pair = true}, log));
  CHECK(mending.on_tick(members, log, false, now) == kNode2);
  CHECK(mending.on_tick(members, log, false, mending.next_tick(log)) == kNode3);
  REQUIRE(log.learn(chosen_entry(1)));
  CHECK_FALSE(mending.may_accept(members, log));
  gate.seal(now, fx);
  gate.written(gate.last(), {}, fx);
  log.advance_durable();
  CHECK(mending.may_accept(members, log));
}

}  // namespace holdfast::paxos::test

// A disk that fills up: a part of it is kept back, given up before a write fails, and taken again.
#include <doctest/doctest.h>

#include <algorithm>
#include <memory>

#include "lockcore/store/space_reserve.h"
#include "lockcore/store/state_keeper.h"
#include "tests/unit/lockcore/store/fault_disk.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;
using store::SpaceReserve;

namespace {

constexpr uint64_t kMb = 1'000'000;
constexpr uint64_t kDisk = 80 * kMb;  // of which 10 are kept back
constexpr const char* kKept = "/node/reserve";

struct Disk {
  Disk() { disk.set_capacity(kDisk); }

  FaultDisk disk;
  std::chrono::steady_clock::time_point now;
  int changes = 0;

  std::unique_ptr<SpaceReserve> open() {
    auto reserve = std::make_unique<SpaceReserve>("/node", disk, [this] { return now; });
    reserve->on_change([this] { ++changes; });
    return reserve;
  }
  // Somebody else's file.
  void fill(uint64_t bytes) {
    disk.remove("/filler");
    disk.create("/filler")->allocate(bytes);
  }
};

}  // namespace

TEST_CASE("space: a reserve is kept back, and given up when little is left") {
  Disk d;
  const auto reserve = d.open();
  CHECK_FALSE(d.disk.exists(kKept));  // the directory isn't this process's yet
  CHECK_FALSE(reserve->look().is_short);
  CHECK(d.disk.bytes(kKept) == store::reserve_bytes(kDisk));
  d.fill(kDisk - 25 * kMb);
  CHECK_FALSE(reserve->look().is_short);
  CHECK(reserve->space().free == 25 * kMb);
  CHECK(d.changes == 1);  // it has become low
  d.fill(kDisk - 15 * kMb);
  CHECK(reserve->look().is_short);
  CHECK_FALSE(d.disk.exists(kKept));
  CHECK(reserve->space().free == 15 * kMb);
  CHECK(d.changes == 2);
}

TEST_CASE("space: room that comes back is noticed, and not for a moment's sake") {
  Disk d;
  const auto reserve = d.open();
  reserve->look();
  d.fill(kDisk - 15 * kMb);
  CHECK(reserve->look().is_short);
  d.fill(kDisk - 25 * kMb);
  CHECK(reserve->look().is_short);
  d.fill(kDisk - 35 * kMb);
  CHECK_FALSE(reserve->look().is_short);
  CHECK(d.disk.bytes(kKept) == store::reserve_bytes(kDisk));
}

TEST_CASE("space: it is low when a snapshot might not fit") {
  Disk d;
  d.disk.set_capacity(400 * kMb);  // a quarter of it counts for the WAL
  const auto reserve = d.open();
  CHECK_FALSE(reserve->look().is_low);
  reserve->set_record({.bytes = 301 * kMb});
  CHECK(reserve->look().is_low);
  CHECK_FALSE(reserve->space().is_short);
  d.disk.set_capacity(2000 * kMb);
  CHECK_FALSE(reserve->look().is_low);
  CHECK(d.changes == 2);
}

TEST_CASE("space: the reserve of a larger disk is given up when a smaller one is full") {
  Disk d;
  d.disk.set_capacity(1000 * kMb);
  d.open()->look();
  const uint64_t kept = d.disk.bytes(kKept);
  REQUIRE(kept != 0);
  d.disk.set_capacity(kept);
  d.open()->look();
  CHECK(d.disk.bytes(kKept) < kept);
}

TEST_CASE("space: free pages of the record are room, but not for the log") {
  Disk d;
  const auto reserve = d.open();
  d.fill(kDisk - 15 * kMb);
  CHECK(reserve->look().is_short);
  reserve->set_record({.free_pages = 20 * kMb});
  CHECK_FALSE(reserve->look().is_short);
  CHECK_FALSE(d.disk.exists(kKept));
  d.fill(kDisk - 9 * kMb);
  CHECK(reserve->look().is_short);
}

TEST_CASE("space: what is accepted counts until it is in the main file of state.db") {
  Disk d;
  const auto reserve = d.open();
  reserve->accept({1}, 1 * kMb);
  CHECK_FALSE(reserve->look().is_short);
  reserve->accept({2}, 9 * kMb);
  CHECK(reserve->look().is_short);
  reserve->recorded({1}, {});
  CHECK(reserve->look().is_short);
  reserve->recorded({2}, {.uncopied = 60 * kMb});
  CHECK(reserve->look().is_short);
  reserve->set_record({});
  CHECK_FALSE(reserve->look().is_short);
}

TEST_CASE("space: a write that took little doesn't make the next commands count for less") {
  Disk d;
  const auto reserve = d.open();
  reserve->accept({1}, 1 * kMb);
  reserve->recorded({1}, {});
  reserve->accept({2},
                  6 * kMb);  // 34 MB in the WAL and in the main file, with values of 1100 bytes
  CHECK(reserve->look().is_short);
}

TEST_CASE("space: it is tight if the WAL couldn't hold all of state.db, or twice what is to come") {
  Disk d;
  d.disk.set_capacity(400 * kMb);
  const auto reserve = d.open();
  CHECK_FALSE(reserve->look().is_tight);
  reserve->accept({1}, 12 * kMb);
  CHECK(reserve->look().is_tight);
  CHECK_FALSE(reserve->space().is_short);
  reserve->recorded({1}, {.bytes = 70 * kMb});
  CHECK_FALSE(reserve->look().is_tight);
  CHECK(d.changes == 2);
  reserve->set_record({.bytes = 350 * kMb});
  CHECK(reserve->look().is_tight);
}

TEST_CASE("space: a start on a full disk finds what was kept back, and uses it") {
  Disk d;
  d.open()->look();
  d.fill(kDisk - store::reserve_bytes(kDisk));
  const auto reserve = d.open();
  CHECK(reserve->space().is_short);
  CHECK_FALSE(d.disk.exists(kKept));
  const auto log =
      std::make_unique<store::LogDb>("/node", base::NodeId{1}, kIncarnation, "boot", d.disk);
  write_one(*log, entry_write(1, "there is room for it"));
}

TEST_CASE("space: a node that stops to take in what grows lives on as the disk fills up") {
  // The record is written when so many bytes of commands have gathered. A value of 1100 bytes takes
  // a whole page.
  for (const uint64_t burst_bytes : {1 * kMb, 100 * kMb}) {
    for (const size_t value_bytes : {base::kMaxValueBytes, size_t{1100}}) {
      CAPTURE(burst_bytes);
      CAPTURE(value_bytes);
      Disk d;
      const auto reserve = d.open();
      reserve->look();
      store::LogDb log("/node", base::NodeId{1}, kIncarnation, "boot", d.disk);
      store::StateDb state("/node", log.state_file(), kIncarnation, d.disk);
      const std::string value(value_bytes, 'v');
      const size_t keys_per_slot = base::kMaxTxnBytes / value_bytes;
      uint64_t slot = 0, keys = 0, recorded_keys = 0;
      const auto record = [&] {
        base::StateWrite write;
        write.meta.applied = {slot};
        base::EventRows events;
        while (recorded_keys < keys) {
          const std::string key = "key " + std::to_string(++recorded_keys);
          write.keys.put.push_back({key, value, {1}, {1}, 1, {}});
          base::EventRow& event = events.emplace_back();
          event.revision = {recorded_keys};
          event.type = base::EventType::kPut;
          event.name = key;
          event.value = value;
        }
        write.events = std::make_shared<const base::EventRows>(std::move(events));
        state.write(write);
        reserve->recorded({slot}, state.use());
        state.checkpoint();
        reserve->set_record(state.use());
      };
      const auto accept = [&] {
        d.now += std::chrono::milliseconds(10);
        reserve->accept({++slot}, keys_per_slot * value_bytes);
        write_one(log, entry_write(slot, std::string(keys_per_slot * value_bytes, 'v')));
        keys += keys_per_slot;
        if (log.wal_bytes() >= store::LogDb::kWalBytes) log.checkpoint();
        if ((keys - recorded_keys) * value_bytes >= burst_bytes) record();
      };
      const auto live = [&] {
        while (!reserve->look().is_short) {
          while (!reserve->space().is_short) accept();
          for (int i = 0; i < 4; ++i) accept();  // until the leader has heard of it
          record();
        }
      };
      CHECK_FALSE(refusal_of(live).thrown);
      const uint64_t left = reserve->look().free;
      CHECK(left >= store::reserve_bytes(kDisk) / 2);  // for what ends, and goes on
      CHECK(left < kDisk / 2);
    }
  }
}

TEST_CASE("space: the WAL of the last process is no free room until it has begun anew") {
  Disk d;
  const store::LogDb log("/node", base::NodeId{1}, kIncarnation, "boot", d.disk);
  const auto open = [&] {
    return std::make_unique<store::StateDb>("/node", log.state_file(), kIncarnation, d.disk);
  };
  base::StateWrite puts, deletes;
  puts.meta.applied = {1};
  deletes.meta.applied = {2};
  for (int i = 0; i < 100; ++i) {
    puts.keys.put.push_back({std::to_string(i), std::string(60'000, 'v'), {1}, {1}, 1, {}});
    deletes.keys.erase.push_back(std::to_string(i));
  }
  auto state = open();
  state->write(puts);
  SUBCASE("it was killed") {}
  SUBCASE("it was stopped") {
    state->checkpoint();
  }
  state.reset();

  store::StateKeeper keeper(d.disk, "/node", kIncarnation, log.state_file(), open());
  CHECK(keeper.state().use().free_wal < 1000);
  d.fill(d.disk.room("/node").free - keeper.state().use().uncopied - 10'000);
  keeper.checkpoint_if_due(true);
  CHECK(keeper.state().use().free_wal > 5 * kMb);
  CHECK_FALSE(refusal_of([&] { keeper.state().write(deletes); }).thrown);
}

TEST_CASE("space: of a real disk it is known, also before there is a data directory") {
  TempDir dir;
  SpaceReserve reserve(dir.path() + "/to/come");
  CHECK(reserve.space().size > 0);
  CHECK(reserve.space().free <= reserve.space().size);
}

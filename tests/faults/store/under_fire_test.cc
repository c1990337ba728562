// SQLite under fire: whichever operation on the disk fails, is torn or comes short,
// wherever the process is killed or the power fails, a restart finds all that was acknowledged, and
// nothing is used after an error (P11).
//
// `./dev test --long` tries every fault and every moment, which takes ten minutes. Other runs take
// a sample, and under the sanitizers a smaller one.
#include <doctest/doctest.h>
#include <sqlite3.h>

#include <algorithm>
#include <cstdlib>

#include "lockcore/store/store_error.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/scripted_life.h"

using namespace holdfast;
using namespace holdfast::store_test;
using Fault = FaultDisk::Fault;

namespace {

#ifdef __SANITIZE_ADDRESS__
constexpr uint64_t kSampledMoments = 11, kSampledFaults = 29;
#else
constexpr uint64_t kSampledMoments = 2, kSampledFaults = 5;
#endif

// One in so many is tried.
uint64_t stride_of(uint64_t sampled) {
  return std::getenv("HOLDFAST_LONG") != nullptr ? 1 : sampled;
}

// A restart without faults: all is found, or an explanation. If the power fails right after it, the
// next one finds the same: what a node was shown must not have been the page cache's alone.
std::string restart(DiskImage image, Expected expected) {
  try {
    {
      FaultDisk disk(std::move(image));
      std::string wrong = check_restart(disk, expected);
      if (!wrong.empty()) return wrong;
      image = disk.image();
    }
    base::Random random(1);
    image.lose_power(Keep::kNothing, random);
    FaultDisk disk(std::move(image));
    std::string wrong = check_restart(disk, expected);
    return wrong.empty() ? "" : "shown at a restart, then lost: " + wrong;
  } catch (const store::StoreError& error) {
    return std::string("refuses to start: ") + error.what();
  }
}

// A moment of a life: what the disk looks like, and what was acknowledged by then.
struct Moment {
  DiskImage image;
  Expected expected;
};

// Lives the whole script once, on a disk without faults, and keeps the moment before every change.
std::vector<Moment> moments_of_life() {
  std::vector<Moment> moments;
  FaultDisk disk;
  Expected expected;
  disk.before_change([&] { moments.push_back({disk.image(), expected}); });
  const Ended ended = live(disk, script(), expected);
  REQUIRE_FALSE_MESSAGE(ended.has_failed, ended.step << ": " << ended.message);
  return moments;
}

// The power fails before every change of the script, and `keep` of what was not synced survives.
void lose_power_at_every_moment(const std::function<Keep(const std::string& path)>& keep) {
  base::Random random(11);
  const std::vector<Moment> moments = moments_of_life();
  for (size_t i = 0; i < moments.size(); i += stride_of(kSampledMoments)) {
    DiskImage image = moments[i].image;
    image.lose_power(keep, random);
    const std::string wrong = restart(std::move(image), moments[i].expected);
    CHECK_MESSAGE(wrong.empty(), "before change " << i << ": " << wrong);
  }
}

// Somebody looks into the databases of a stopped node with SQLite's own tools: they copy each WAL
// into its main file, and remove it.
void open_with_sqlite(FaultDisk& disk) {
  for (const std::string& path : {std::string("/node/log.db"), std::string("/node/state.db"),
                                  std::string("/node/state-0.db")}) {
    if (!disk.exists(path)) continue;
    sqlite3* db = nullptr;
    REQUIRE(sqlite3_open_v2(path.c_str(), &db, SQLITE_OPEN_READWRITE, disk.sqlite_vfs()) ==
            SQLITE_OK);
    CHECK(sqlite3_exec(db, "SELECT count(*) FROM meta", nullptr, nullptr, nullptr) == SQLITE_OK);
    CHECK(sqlite3_close(db) == SQLITE_OK);
    CHECK_FALSE(disk.exists(path + "-wal"));
  }
}

// Somebody removes, or doesn't copy, the files whose names end so. Nothing that was acknowledged
// may be missing then without a word. Returns whether the node refused to start.
bool lose_files(const Moment& moment, const std::vector<std::string>& suffixes, size_t i) {
  DiskImage image = moment.image;
  std::erase_if(image.names, [&](const auto& name) {
    return std::ranges::any_of(suffixes,
                               [&](const auto& end) { return name.first.ends_with(end); });
  });
  FaultDisk disk(std::move(image));
  Expected expected = moment.expected;
  expected.may_state_lag = true;  // the log has what it was made of
  try {
    const std::string wrong = check_restart(disk, expected);
    CHECK_MESSAGE(wrong.empty(), "before change " << i << ": " << wrong);
    return false;
  } catch (const store::StoreError& error) {
    CHECK_MESSAGE(std::string(error.what()).starts_with("/node/"), error.what());
    return true;
  }
}

bool is_of_log(const std::string& path) {
  return path.find("/log.db") != std::string::npos;
}

// Lives the script again and again, each time with a later operation failing, until one life gets
// through; checks a restart after each.
void fail_each_operation(Fault fault) {
  const uint64_t stride = stride_of(kSampledFaults);
  uint64_t failures = 0;
  for (uint64_t n = 1;; n += stride) {
    CAPTURE(n);
    FaultDisk disk;
    Expected expected;
    disk.fail_at(n, fault);
    const Ended ended = live(disk, script(), expected);
    const bool is_over = !disk.has_failed();
    CAPTURE(ended.step);
    // No failure is passed over, nor anything told that didn't happen.
    if (fault != Fault::kShortRead) CHECK(ended.has_failed == !is_over);
    if (ended.has_failed) CHECK_MESSAGE(ended.message.starts_with("/node"), ended.message);
    disk.fail_never();
    const std::string wrong = restart(disk.image(), expected);
    CHECK_MESSAGE(wrong.empty(), ended.message << "; then: " << wrong);
    if (is_over) break;
    ++failures;
  }
  CHECK(failures * stride > 100);
}

}  // namespace

TEST_CASE("under fire: killed before any change of the disk, a node finds all that it had said") {
  const std::vector<Moment> moments = moments_of_life();
  CHECK(moments.size() > 300);
  for (size_t i = 0; i < moments.size(); i += stride_of(kSampledMoments)) {
    const std::string wrong = restart(moments[i].image, moments[i].expected);
    CHECK_MESSAGE(wrong.empty(), "before change " << i << ": " << wrong);
  }
}

TEST_CASE("under fire: SQLite's tools on the files of a killed node do no harm, nor alarm it") {
  const std::vector<Moment> moments = moments_of_life();
  for (size_t i = 0; i < moments.size(); i += stride_of(kSampledMoments)) {
    FaultDisk disk(moments[i].image);
    open_with_sqlite(disk);
    const std::string wrong = restart(disk.image(), moments[i].expected);
    CHECK_MESSAGE(wrong.empty(), "before change " << i << ": " << wrong);
  }
}

TEST_CASE("under fire: a WAL that somebody removed is missed, if anything was in it alone") {
  const std::vector<Moment> moments = moments_of_life();
  size_t refused = 0;
  for (size_t i = 0; i < moments.size(); i += stride_of(kSampledMoments)) {
    refused += lose_files(moments[i], {"/log.db-wal"}, i);
    lose_files(moments[i], {"/state.db-wal", "/state-0.db-wal"}, i);
    lose_files(moments[i], {"-wal"}, i);
    lose_files(moments[i], {"-wal", "-mark"}, i);  // as by `cp *.db`
  }
  CHECK(refused * 2 > moments.size() / stride_of(kSampledMoments));
}

TEST_CASE("under fire: the power fails before any change, taking all that was not synced") {
  lose_power_at_every_moment([](const std::string&) { return Keep::kNothing; });
}

TEST_CASE("under fire: the power fails, and each sector of 512 bytes survives or not") {
  lose_power_at_every_moment([](const std::string&) { return Keep::kSectors; });
}

TEST_CASE("under fire: the power fails, and each block of 4096 bytes survives or not") {
  lose_power_at_every_moment([](const std::string&) { return Keep::kBlocks; });
}

TEST_CASE("under fire: the power fails, and one database keeps all of it, the other nothing") {
  // Each is behind the other in turn.
  lose_power_at_every_moment(
      [](const std::string& path) { return is_of_log(path) ? Keep::kEverything : Keep::kNothing; });
  lose_power_at_every_moment(
      [](const std::string& path) { return is_of_log(path) ? Keep::kNothing : Keep::kEverything; });
  lose_power_at_every_moment(
      [](const std::string& path) { return is_of_log(path) ? Keep::kSectors : Keep::kNothing; });
  lose_power_at_every_moment(
      [](const std::string& path) { return is_of_log(path) ? Keep::kNothing : Keep::kSectors; });
}

TEST_CASE("under fire: any operation fails once, and the disk works again") {
  // Ext4 reports a failed writeback once; the next fsync says yes.
  fail_each_operation(Fault::kOnce);
}

TEST_CASE("under fire: from any operation on all fail") {
  fail_each_operation(Fault::kForever);
}

TEST_CASE("under fire: any write is torn, and nothing works after it") {
  fail_each_operation(Fault::kTorn);
}

TEST_CASE("under fire: from any operation on the disk is full") {
  fail_each_operation(Fault::kFull);
}

TEST_CASE("under fire: any read comes short, once") {
  fail_each_operation(Fault::kShortRead);
}

TEST_CASE("under fire: no moment or operation of beginning a WAL while idle loses anything") {
  // The other cases only sample the script, and this write has few operations.
  const auto begin_wal = [](FaultDisk& disk, Expected& expected, const auto& before) {
    ScriptedNode node(disk, expected);
    node.start();
    node.found();
    node.promise(1);
    node.accept(4, 3'000);
    node.checkpoint_log();
    before();
    return refusal_of([&] {
      node.begin_wal();
      node.accept(1, 50);
    });
  };
  std::vector<Moment> moments;
  {
    FaultDisk disk;
    Expected expected;
    const auto note = [&] { moments.push_back({disk.image(), expected}); };
    REQUIRE_FALSE(begin_wal(disk, expected, [&] { disk.before_change(note); }).thrown);
  }
  CHECK(moments.size() > 10);
  base::Random random(11);
  for (size_t i = 0; i < moments.size(); ++i) {
    CAPTURE(i);
    for (const Keep keep : {Keep::kNothing, Keep::kEverything, Keep::kSectors, Keep::kBlocks}) {
      DiskImage image = moments[i].image;
      image.lose_power(keep, random);
      CHECK(restart(std::move(image), moments[i].expected) == "");
    }
    CHECK(restart(moments[i].image, moments[i].expected) == "");
    lose_files(moments[i], {"/log.db-wal"}, i);
  }
  for (const Fault fault : {Fault::kOnce, Fault::kForever, Fault::kTorn, Fault::kFull}) {
    for (uint64_t n = 1;; ++n) {
      CAPTURE(n);
      FaultDisk disk;
      Expected expected;
      const Refused refused = begin_wal(disk, expected, [&] { disk.fail_at(n, fault); });
      CHECK(refused.thrown == disk.has_failed());
      // The WAL is preallocated, so it needs no space.
      if (fault == Fault::kFull) CHECK_FALSE(refused.thrown);
      if (!refused.thrown) break;
      CHECK(restart(disk.image(), expected) == "");
    }
  }
}

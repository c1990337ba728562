// A new cell from what an old one left: all leases end, no token comes again, and a backup that is
// damaged is no backup.
#include <doctest/doctest.h>

#include "lockcore/base/kinship.h"
#include "lockcore/store/new_cell.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;
using Kind = store::StoreError::Kind;

namespace {

// What `snapshot save` writes: a state database without its WAL.
std::string make_backup(const TempDir& dir) {
  const std::string from = dir.data();
  std::filesystem::create_directories(from);
  {
    store::StateDb state(from, "state.db", base::Incarnation{99});
    base::StateWrite write;
    write.meta.applied = {70};
    write.meta.revision = {500};
    write.meta.cell_time_ms = 12'345;
    write.locks.put = {{"lock", {400}, 0}};
    write.leases.put = {{{300}, {1}, 1000, 0, base::Secret(std::string(16, 's')), nullptr, 5}};
    write.holds.put = {{{400}, "lock", {300}, {1}, {2}, base::Mode::kExclusive, 1, 5, 5, 3, "why"}};
    write.clients.put = {{{1}, 3, {}, 5, 60'000}};
    write.answers.put = {{{{1}, 3}, "an answer"}};
    write.events = std::make_shared<const base::EventRows>(
        base::EventRows{{{500}, base::EventType::kGrant, "lock", {400}, {300}, nullptr, "", 5, 5}});
    state.write(write);
    state.checkpoint();
  }
  std::filesystem::rename(from + "/state.db", from + "/backup");
  std::filesystem::remove(from + "/state.db-wal");
  return from + "/backup";
}

store::NewCell cell_of_two(base::Slot applied) {
  store::NewCell cell;
  cell.config = {{55}, {1}, {{{1}, {101}, "a:1", true}, {{2}, {102}, "b:1", true}}};
  cell.applied = applied;
  cell.revision = {9'000'000};
  cell.wall_ms = 777;
  cell.note = "restored";
  return cell;
}

}  // namespace

TEST_CASE("backup: looking at it tells what is in it, and changes nothing") {
  TempDir dir;
  const std::string path = make_backup(dir);
  const std::string before = read_file(path);
  const store::BackupInfo info = store::inspect_backup(path);
  CHECK(info.meta.applied == base::Slot{70});
  CHECK(info.leases == 1);
  CHECK(info.holds == 1);
  CHECK(info.events == 1);
  CHECK(info.bytes == before.size());
  CHECK(read_file(path) == before);
  CHECK_FALSE(std::filesystem::exists(path + "-wal"));
}

TEST_CASE("backup: a flipped bit, a missing end and another file are refused") {
  TempDir dir;
  const std::string path = make_backup(dir);
  const std::string whole = read_file(path);
  const size_t at = whole.find("an answer");
  REQUIRE(at != std::string::npos);
  flip(path, at);
  CHECK(refusal_of([&] { store::inspect_backup(path); }).says("table `answer`"));
  write_file(path, whole.substr(0, whole.size() - 4096));
  CHECK(refusal_of([&] { store::inspect_backup(path); }).kind == Kind::kDamaged);
  write_file(path, "something else altogether");
  CHECK(refusal_of([&] { store::inspect_backup(path); }).kind == Kind::kForeign);
}

TEST_CASE("backup: one where nothing can be written is looked at and restored all the same") {
  TempDir dir;
  const std::string path = make_backup(dir);
  std::filesystem::permissions(path, std::filesystem::perms(0444));
  // Root may write everything but what lies on such a medium: tests/faults has one.
  CHECK(store::inspect_backup(path).meta.applied == base::Slot{70});
  store::restore_backup(path, dir.data() + "/restored", {1}, cell_of_two({71}));
}

TEST_CASE("backup: the record of a killed node has its newest part in the WAL, which counts") {
  TempDir dir;
  make_used_directory(dir.data(), 9, 6);
  const std::string path = dir.data() + "/state.db";
  std::filesystem::remove(path + "-shm");
  const std::string wal = read_file(path + "-wal");
  CHECK(store::inspect_backup(path).meta.applied == base::Slot{6});
  CHECK(read_file(path + "-wal") == wal);
  CHECK_FALSE(std::filesystem::exists(path + "-shm"));
  const std::string to = dir.path() + "/restored";
  store::restore_backup(path, to, {1}, cell_of_two({7}));
  const store::LogDb log(to, {1}, base::Incarnation{1}, "boot");
  CHECK(store::StateDb(to, log.state_file(), log.incarnation()).load().meta.revision.value ==
        9'000'000);
  for (const auto& file : std::filesystem::directory_iterator(to)) {
    CHECK_FALSE(file.path().string().ends_with("-journal"));
  }
}

TEST_CASE("backup: the record of a node that runs is looked at as it is now, and not restored") {
  TempDir dir;
  const auto log = open_log(dir.data());
  const auto state = open_state(dir.data());
  for (uint64_t slot = 1; slot <= 3; ++slot) {
    base::StateWrite write;
    write.meta.applied = {slot};
    state->write(write);
    const std::string path = dir.data() + "/state.db";
    // What holds the lock is the process that has it open: here it is this one.
    CHECK(store::inspect_backup(path).meta.applied == base::Slot{slot});
    const Refused refused = refusal_of(
        [&] { store::restore_backup(path, dir.path() + "/restored", {1}, cell_of_two({71})); });
    CHECK(refused.kind == Kind::kInUse);
    CHECK(refused.says("lockctl snapshot save"));
  }
}

TEST_CASE("restore: every lease has ended, and revisions go on far above") {
  TempDir dir;
  const std::string path = make_backup(dir);
  const std::string to = dir.data() + "/restored";
  store::restore_backup(path, to, {2}, cell_of_two({71}));
  const store::LogDb log(to, {2}, base::Incarnation{1}, "boot");
  CHECK(log.incarnation() == base::Incarnation{102});
  store::StateDb state(to, log.state_file(), log.incarnation());
  const base::StateRows rows = state.load();
  CHECK(rows.leases.empty());
  CHECK(rows.locks.empty());
  CHECK(rows.holds.empty());
  CHECK(rows.clients.empty());
  CHECK(rows.answers.empty());
  CHECK(rows.meta.revision.value == 9'000'000);
  CHECK(rows.meta.cell_time_ms == 12'345);
  CHECK(rows.meta.applied == base::Slot{71});
}

TEST_CASE("restore: the node is a member of a founded cell, and has promised nothing") {
  TempDir dir;
  const std::string path = make_backup(dir);
  const std::string to = dir.data() + "/restored";
  store::restore_backup(path, to, {1}, cell_of_two({71}));
  store::LogDb log(to, {1}, base::Incarnation{1}, "boot");
  const base::RecoveredLog recovered = log.recover({71});
  CHECK(recovered.founding == base::FoundingState::kFounded);
  CHECK(recovered.config == cell_of_two({71}).config);
  CHECK(recovered.promised == base::Ballot{});
  CHECK(recovered.first_retained == base::Slot{72});
  CHECK(recovered.entries.empty());
}

TEST_CASE("restore: a directory that is there is left alone") {
  TempDir dir;
  const std::string path = make_backup(dir);
  make_used_directory(dir.data() + "/used", 3);
  const Refused refused = refusal_of(
      [&] { store::restore_backup(path, dir.data() + "/used", {1}, cell_of_two({71})); });
  CHECK(refused.says("exists already"));
}

TEST_CASE("new cell: rows that the old one accepted above its record are gone") {
  // They were proposed in the old cell's ballots: dug up again, they would end new leases.
  TempDir dir;
  make_used_directory(dir.data(), 9, 6);
  {
    const auto log = open_log(dir.data());
    open_state(dir.data())->checkpoint();
    store::NewCell cell = cell_of_two({10});
    cell.config.members = {{{1}, kIncarnation, "a:1", true}};
    store::found_from(dir.data() + "/state.db", dir.data(), *log, cell);
  }
  const auto log = open_log(dir.data());
  CHECK(log->state_file() == "state-0.db");
  CHECK(log->read({1}, {100}, SIZE_MAX).empty());
  CHECK(log->recover({10}).config.members.size() == 1);
}

TEST_CASE("new cell: revisions are ahead of the backup, of the clock and of what is asked for") {
  constexpr uint64_t kAhead = uint64_t{1} << 40;
  const base::MetaRow old{{1}, {5}, 0, 1};
  CHECK(store::revision_of_new_cell(old, 1, {}).value == kAhead + 5);
  // Restored a second time a millisecond later: no token of the first time comes again, unless it
  // gave out more than a million in that millisecond.
  const uint64_t now_ms = 1'800'000'000'000;
  CHECK(store::revision_of_new_cell({{1}, {5}, 0, now_ms}, now_ms, {}).value == now_ms << 20);
  CHECK(store::revision_of_new_cell(old, now_ms, {now_ms << 21}).value == now_ms << 21);
}

TEST_CASE("new cell: a backup of a cell that was restored lately may be restored twice too") {
  const uint64_t now_ms = 1'800'000'000'000, minute = 60'000;
  const base::MetaRow young{{1}, {(now_ms << 20) + 1'000}, 0, now_ms + 2 * minute};
  const auto first = store::revision_of_new_cell(young, now_ms + 5 * minute, {});
  const auto second = store::revision_of_new_cell(young, now_ms + 10 * minute, {});
  CHECK(second.value - first.value == (5 * minute) << 20);
}

TEST_CASE("new cell: an older backup that is restored later has the higher revisions") {
  // Also if what was restored meanwhile came of a cell that was minutes old.
  const uint64_t now_ms = 1'800'000'000'000, minute = 60'000;
  const base::MetaRow young{{1}, {(now_ms << 20) + 1'000}, 0, now_ms + minute};
  const auto first = store::revision_of_new_cell(young, now_ms + 2 * minute, {});
  const auto second = store::revision_of_new_cell({{1}, {5}, 0, 1}, now_ms + 3 * minute, {});
  CHECK(second > first);
}

TEST_CASE("new cell: a clock that isn't set says nothing") {
  // It began at 1970 an hour ago, and the cell has gone on for a year since its backup.
  const base::MetaRow old{{1}, {5}, 0, 1'800'000'000'000};
  CHECK(store::revision_of_new_cell(old, 3'600'000, {}).value == (uint64_t{1} << 40) + 5);
}

TEST_CASE("restore: a backup names its cell, and the new cell is of that family") {
  TempDir dir;
  const std::string path = make_backup(dir);
  store::BackupInfo info = store::inspect_backup(path);
  REQUIRE_FALSE(info.cell);  // as an older release writes it
  info.incarnation = {uint64_t{7} << 32};
  CHECK(base::are_kin(store::heir_id(info, UINT64_MAX), info.incarnation));

  store::NewCell cell = cell_of_two({71});
  cell.config.cell = {uint64_t{5} << 32 | 1};
  const std::string to = dir.data() + "/restored";
  store::restore_backup(path, to, {1}, cell);
  const std::string record = to + "/" + store::LogDb(to, {1}, {}, "boot").state_file();
  info = store::inspect_backup(record);
  CHECK(info.cell == cell.config.cell);
  CHECK(base::are_kin(store::heir_id(info, 0), cell.config.cell));
  CHECK(store::heir_id(info, 0) != cell.config.cell);
}

// Snapshots: what is read between two checkpoints is the state of one slot, damage is found before
// it counts, and what is left of an interrupted installation goes.
#include <doctest/doctest.h>
#include <sqlite3.h>

#include "lockcore/store/new_cell.h"
#include "lockcore/store/state_keeper.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;
namespace fs = std::filesystem;

namespace {

constexpr size_t kPartBytes = 10'000;

base::StateWrite record_of(uint64_t slot) {
  base::StateWrite write;
  write.meta.applied = {slot};
  write.meta.revision = {slot * 10};
  write.locks.put = {{"lock", {slot}, 0}};
  write.leases.put = {{{slot}, {1}, 1000, 0, base::Secret(std::string(16, 's')), nullptr, 5}};
  write.answers.put = {{{{1}, slot}, std::string(5000, 'a')}};
  return write;
}

std::unique_ptr<store::StateDb> state_through(const std::string& dir, uint64_t slots) {
  fs::create_directories(dir);
  auto state = std::make_unique<store::StateDb>(dir, "state.db", base::Incarnation{99});
  for (uint64_t slot = 1; slot <= slots; ++slot) state->write(record_of(slot));
  return state;
}

// Reads all of it, and calls `meanwhile` after each part.
template <class Meanwhile>
std::vector<base::SnapshotPart> parts_of(store::StateDb& state, Meanwhile meanwhile) {
  std::vector<base::SnapshotPart> parts{state.read_snapshot(0, 0, kPartBytes, true)};
  while (parts.back().id != 0 && !parts.back().is_last()) {
    meanwhile();
    parts.push_back(state.read_snapshot(parts[0].id, parts.back().end(), kPartBytes, false));
  }
  return parts;
}

struct Receiver {
  TempDir dir;
  std::unique_ptr<store::LogDb> log = open_log(dir.data());
  store::StateKeeper keeper{store::FileSystem::real(), dir.data(), kIncarnation, "state.db",
                            open_state(dir.data())};

  store::SnapshotChecked take(const std::vector<base::SnapshotPart>& parts) {
    for (const base::SnapshotPart& part : parts) CHECK(keeper.write(part) == part.end());
    return keeper.check(parts.back().id, [this](base::StateRows found) {
      rows = std::move(found);
      return std::optional<std::string>();
    });
  }
  base::StateRows rows;
};

}  // namespace

TEST_CASE("snapshot: what is recorded while it is read isn't in it") {
  TempDir dir;
  const auto state = state_through(dir.data(), 20);
  uint64_t slot = 20;
  const auto parts = parts_of(*state, [&] { state->write(record_of(++slot)); });
  CHECK(parts.size() > 5);
  Receiver receiver;
  const store::SnapshotChecked checked = receiver.take(parts);
  REQUIRE_FALSE(checked.refused);
  CHECK(checked.file == "state-0.db");
  CHECK(receiver.rows.meta.applied == base::Slot{20});
  CHECK(receiver.rows.leases.size() == 20);
}

TEST_CASE("snapshot: backups of newer slots don't make a lagging node begin again") {
  TempDir dir;
  store::StateKeeper sender(store::FileSystem::real(), dir.data(), base::Incarnation{99},
                            "state.db", state_through(dir.data(), 20));
  const auto read_on = [&](std::vector<base::SnapshotPart>& parts) {
    parts.push_back(sender.read(parts[0].id, parts.back().end(), kPartBytes));
    REQUIRE(parts.back().id == parts[0].id);
  };
  uint64_t slot = 20;
  std::vector<base::SnapshotPart> of_node{sender.read(0, 0, kPartBytes)}, backup;
  while (!of_node.back().is_last()) {
    sender.state().write(record_of(++slot));
    backup = {sender.read(0, 0, kPartBytes, {slot})};
    CHECK(backup[0].slot == base::Slot{slot});
    sender.state().write(record_of(++slot));
    while (!backup.back().is_last()) read_on(backup);
    read_on(of_node);
  }
  Receiver node, restored;
  CHECK_FALSE(node.take(of_node).refused);
  CHECK(node.rows.leases.size() == 20);
  CHECK_FALSE(restored.take(backup).refused);
  CHECK(restored.rows.leases.size() == slot - 1);
  // With no other reader, a backup copies the WAL back first.
  sender.read(0, 0, kPartBytes, {slot});
  CHECK(sender.state().wal_bytes() == 0);
}

TEST_CASE("snapshot: a checkpoint ends it, and whoever reads on is told so") {
  TempDir dir;
  const auto state = state_through(dir.data(), 20);
  const base::SnapshotPart first = state->read_snapshot(0, 0, kPartBytes, true);
  REQUIRE(first.id != 0);
  state->write(record_of(21));
  state->checkpoint();
  CHECK(state->read_snapshot(first.id, first.end(), kPartBytes, false).id == 0);
  const base::SnapshotPart next = state->read_snapshot(0, 0, kPartBytes, false);
  CHECK(next.slot == base::Slot{21});
  CHECK(next.id != first.id);
}

TEST_CASE("snapshot: whoever reads the record with SQLite's tools is in nobody's way") {
  // A transaction that stays open keeps newer pages out of the main file.
  TempDir dir;
  const auto state = state_through(dir.data(), 20);
  sqlite3* reader = nullptr;
  REQUIRE(sqlite3_open((dir.data() + "/state.db").c_str(), &reader) == SQLITE_OK);
  REQUIRE(sqlite3_exec(reader, "BEGIN; SELECT * FROM lease", nullptr, nullptr, nullptr) ==
          SQLITE_OK);
  uint64_t slot = 20;
  while (slot < 40) state->write(record_of(++slot));
  const auto parts = parts_of(*state, [&] { state->write(record_of(++slot)); });
  Receiver receiver;
  CHECK_FALSE(receiver.take(parts).refused);
  CHECK(receiver.rows.meta.applied == base::Slot{40});
  CHECK(receiver.rows.leases.size() == 40);
  sqlite3_close(reader);
}

TEST_CASE("snapshot: where nothing was ever recorded there is none") {
  TempDir dir;
  CHECK(state_through(dir.data(), 0)->read_snapshot(0, 0, kPartBytes, true).id == 0);
}

TEST_CASE("snapshot: a damaged page of the sender's is found, and doesn't count") {
  TempDir dir;
  const auto state = state_through(dir.data(), 20);
  auto parts = parts_of(*state, [] {});
  // As it would come from a rotten disk: the part's own checksum was made afterwards.
  std::string bytes = *parts[3].bytes;
  const size_t at = bytes.find("aaaa");
  REQUIRE(at != std::string::npos);
  bytes[at] = 'b';
  parts[3].bytes = std::make_shared<const std::string>(bytes);
  Receiver receiver;
  const store::SnapshotChecked checked = receiver.take(parts);
  REQUIRE(checked.refused);
  CHECK(checked.refused->find("table `answer`: the row with key") != std::string::npos);
  CHECK_FALSE(fs::exists(receiver.dir.data() + "/state-0.db"));
  CHECK_FALSE(fs::exists(receiver.dir.data() + "/state-0.db.new"));
}

TEST_CASE("snapshot: parts that don't follow each other aren't stored") {
  TempDir dir;
  const auto state = state_through(dir.data(), 20);
  const auto parts = parts_of(*state, [] {});
  Receiver receiver;
  CHECK(receiver.keeper.write(parts[0]) == parts[0].end());
  CHECK_FALSE(receiver.keeper.write(parts[2]));
  CHECK(receiver.keeper.write(parts[1]) == parts[1].end());
  const auto nothing = [](const base::StateRows&) { return std::optional<std::string>(); };
  const store::SnapshotChecked checked = receiver.keeper.check(parts[0].id, nothing);
  REQUIRE(checked.refused);
  CHECK(checked.refused->find("not all of the snapshot was stored") != std::string::npos);
}

TEST_CASE("snapshot: a start removes what an interrupted one left, and no operator's copy") {
  TempDir dir;
  make_used_directory(dir.data(), 3, 2);
  for (const char* name : {"state-0.db", "state-0.db-wal", "state-0.db-shm", "state-0.db.new",
                           "state-12.db.new", "state-12.db.new-wal"}) {
    write_file(dir.data() + "/" + name, "left behind");
  }
  const std::vector<std::string> copies{"state-20261222.db", "state-3.db", "state-3.db-wal",
                                        "state-old.db.bak"};
  for (const std::string& name : copies) write_file(dir.data() + "/" + name, "an operator's");
  const auto log = open_log(dir.data());
  CHECK(open_state(dir.data())->load().meta.applied == base::Slot{2});
  std::vector<std::string> left;
  for (const auto& file : fs::directory_iterator(dir.data())) {
    const std::string name = file.path().filename();
    if (name.starts_with("state")) left.push_back(name);
  }
  std::vector<std::string> expected = copies;
  expected.insert(expected.end(), {"state.db", "state.db-shm", "state.db-wal"});
  std::ranges::sort(left);
  std::ranges::sort(expected);
  CHECK(left == expected);
}

TEST_CASE("snapshot: one takes the other's place, whatever an older release named that") {
  TempDir sender, dir;
  const auto parts = parts_of(*state_through(sender.data(), 20), [] {});
  fs::create_directory(dir.data());
  store::StateKeeper keeper(
      store::FileSystem::real(), dir.data(), kIncarnation, "state-7.db",
      std::make_unique<store::StateDb>(dir.data(), "state-7.db", kIncarnation));
  for (const base::SnapshotPart& part : parts) CHECK(keeper.write(part) == part.end());
  const auto load = [](const base::StateRows&) { return std::optional<std::string>(); };
  CHECK(keeper.check(parts.back().id, load).file == "state.db");
  keeper.switch_state();
  CHECK(keeper.state().load().meta.applied == base::Slot{20});
  CHECK_FALSE(fs::exists(dir.data() + "/state-7.db"));
  CHECK_FALSE(fs::exists(dir.data() + "/state-7.db-wal"));
}

TEST_CASE("log.db: trimmed rows are gone, and still count as accepted") {
  TempDir dir;
  make_used_directory(dir.data(), 10, 10);
  {
    const auto log = open_log(dir.data());
    base::LogWrite trim;
    trim.first_retained = base::Slot{11};
    write_one(*log, trim);
  }
  const auto log = open_log(dir.data());
  const base::RecoveredLog recovered = log->recover({10});
  CHECK(recovered.first_retained == base::Slot{11});
  CHECK(log->read({1}, {100}, SIZE_MAX).empty());
  // P10: peers remember that this node had accepted through slot 10.
  CHECK(recovered.last_slot == base::Slot{10});
}

TEST_CASE("log.db: how much lies where is told by the piece") {
  TempDir dir;
  make_used_directory(dir.data(), 200, 150);
  const base::RecoveredLog recovered = open_log(dir.data())->recover({150});
  uint64_t slots = 0;
  uint64_t bytes = 0;
  for (const base::LogPiece& piece : recovered.pieces) {
    slots += piece.slots;
    bytes += piece.bytes;
  }
  CHECK(slots == 150);
  CHECK(bytes > 150 * 32);
  REQUIRE(recovered.pieces.size() == 3);
  CHECK(recovered.pieces.back().last == base::Slot{150});
}

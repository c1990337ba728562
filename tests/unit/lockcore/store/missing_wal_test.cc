// A WAL that is missing: SQLite has it for an empty one, and what only it had would be gone without
// a word. On a real file system, as people remove, copy and look at files (P11).
#include <doctest/doctest.h>
#include <sqlite3.h>

#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;
using Kind = store::StoreError::Kind;
namespace fs = std::filesystem;

namespace {

Refused opening(const std::string& dir) {
  return refusal_of([&] { open_log(dir)->recover({}); });
}

void look_with_sqlite(const std::string& path) {
  sqlite3* db = nullptr;
  REQUIRE(sqlite3_open(path.c_str(), &db) == SQLITE_OK);
  CHECK(sqlite3_exec(db, "SELECT * FROM meta", nullptr, nullptr, nullptr) == SQLITE_OK);
  sqlite3_close(db);
}

base::Slot last_slot(const std::string& dir) {
  return open_log(dir)->recover({}).last_slot;
}

void write_slots(store::LogDb& log, uint64_t from, uint64_t to) {
  for (uint64_t slot = from; slot <= to; ++slot) write_one(log, entry_write(slot, "value"));
}

// In a cell of three, or of one.
void found(store::LogDb& log, size_t nodes) {
  base::LogWrite write;
  write.founding = base::FoundingState::kFounded;
  write.config = base::Config{{5}, {1}, {}, {}, {2}};
  for (uint64_t id = 1; id <= nodes; ++id) {
    write.config->members.push_back({{id}, {id == 1 ? kIncarnation.value : id}, "a:1", true});
  }
  write_one(log, write);
}

}  // namespace

TEST_CASE("missing WAL: what was in it alone is missed, and the message says what to do") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  found(*open_log(dir.data()), 3);
  fs::remove(dir.data() + "/log.db-wal");
  for (int attempt = 1; attempt <= 2; ++attempt) {
    const Refused refused = opening(dir.data());
    CHECK(refused.kind == Kind::kDamaged);
    CHECK_MESSAGE(refused.says("/log.db-wal: is missing, or isn't the one that was here last"),
                  refused.message);
    CHECK(refused.says("put it back"));
    CHECK(refused.says("lockctl member replace"));
  }
}

TEST_CASE("missing WAL: put back, it is all there") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  fs::rename(dir.data() + "/log.db-wal", dir.path() + "/aside");
  CHECK(opening(dir.data()).thrown);
  fs::remove(dir.data() + "/log.db-wal");  // SQLite made an empty one to look
  fs::rename(dir.path() + "/aside", dir.data() + "/log.db-wal");
  CHECK(last_slot(dir.data()) == base::Slot{6});
}

TEST_CASE("missing WAL: an empty file, or an older WAL, in its place is no better") {
  TempDir dir;
  make_used_directory(dir.data(), 3);
  const std::string older = read_file(dir.data() + "/log.db-wal");
  {
    const auto log = open_log(dir.data());
    write_slots(*log, 4, 6);
    log->checkpoint();
    write_slots(*log, 7, 9);
  }
  const std::string right = read_file(dir.data() + "/log.db-wal");
  for (const std::string& wrong : {std::string(), std::string(100'000, '\0'), older}) {
    write_file(dir.data() + "/log.db-wal", wrong);
    CHECK(opening(dir.data()).kind == Kind::kDamaged);
  }
  write_file(dir.data() + "/log.db-wal", right);
  CHECK(last_slot(dir.data()) == base::Slot{9});
}

TEST_CASE("missing WAL: SQLite's own tools copy it before they remove it, which is no damage") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  look_with_sqlite(dir.data() + "/log.db");
  CHECK_FALSE(fs::exists(dir.data() + "/log.db-wal"));
  CHECK(last_slot(dir.data()) == base::Slot{6});
}

TEST_CASE("missing WAL: after a checkpoint nothing was in it") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  open_log(dir.data())->checkpoint();
  fs::remove(dir.data() + "/log.db-wal");
  CHECK(last_slot(dir.data()) == base::Slot{6});
}

TEST_CASE(
    "missing WAL: of a node that was stopped the databases alone are enough, not of a killed") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  const auto copy_of_databases = [&](const std::string& name) {
    std::string copy = dir.path() + "/" + name;
    fs::create_directory(copy);
    for (const char* file : {"/log.db", "/state.db"}) {
      fs::copy_file(dir.data() + file, copy + file);
    }
    return copy;
  };
  const Refused refused = opening(copy_of_databases("of-killed"));
  CHECK(refused.kind == Kind::kDamaged);
  CHECK(refused.says("from where the directory was copied or moved"));
  open_log(dir.data())->close();
  const std::string copy = copy_of_databases("of-stopped");
  CHECK(last_slot(copy) == base::Slot{6});
  // It is in use again, so that the same files aren't enough any more.
  write_slots(*open_log(copy), 7, 7);
  fs::remove(copy + "/log.db-wal");
  fs::remove(copy + "/log.db-mark");
  CHECK(opening(copy).kind == Kind::kDamaged);
}

TEST_CASE("missing WAL: a cell of one is told how to go on with what is left") {
  TempDir dir;
  make_used_directory(dir.data(), 6);
  {
    const auto log = open_log(dir.data());
    found(*log, 1);
    log->checkpoint();
    write_slots(*log, 7, 7);
  }
  fs::remove(dir.data() + "/log.db-wal");
  const Refused refused = opening(dir.data());
  CHECK_MESSAGE(refused.says("/state.db has, with `lockctl snapshot restore`"), refused.message);
}

TEST_CASE("missing WAL: state.db's is made up for by the log") {
  TempDir dir;
  make_used_directory(dir.data(), 6, 4);
  fs::remove(dir.data() + "/state.db-wal");
  const base::Slot applied = open_state(dir.data())->load().meta.applied;
  CHECK(applied == base::Slot{0});
  CHECK(open_log(dir.data())->recover(applied).entries.size() == 6);
}

TEST_CASE("missing WAL: a state.db into which it was copied by half is damaged") {
  // Its rows are whole each for itself, but of different slots.
  TempDir dir;
  make_used_directory(dir.data(), 6, 2);
  std::string before;
  {
    const auto state = open_state(dir.data());
    base::StateWrite write;
    write.meta.applied = {4};
    for (uint64_t i = 1; i <= 300; ++i) {
      write.keys.put.push_back(
          {"key " + std::to_string(i), std::string(100, 'v'), {1}, {1}, 1, {}});
    }
    state->write(write);
    state->checkpoint();
    before = read_file(dir.data() + "/state.db");
    write.meta.applied = {6};
    for (base::KeyRow& key : write.keys.put) key.version = 2;
    state->write(write);
    state->checkpoint();
  }
  fs::remove(dir.data() + "/state.db-wal");
  CHECK(open_state(dir.data())->load().meta.applied == base::Slot{6});
  // The last page was still to come.
  std::string half = read_file(dir.data() + "/state.db");
  REQUIRE(half.size() == before.size());
  size_t last = half.size() - 4096;
  while (half.compare(last, 4096, before, last, 4096) == 0) last -= 4096;
  half.replace(last, 4096, before, last, 4096);
  write_file(dir.data() + "/state.db", half);
  const Refused refused = refusal_of([&] { open_state(dir.data())->load(); });
  CHECK(refused.kind == Kind::kDamaged);
  CHECK_MESSAGE(refused.says("is only partly updated"), refused.message);
}

// Data directories that earlier releases left (tests/data) are opened with all that is in them, and
// stay such that the release which made them can open them again.
#include <doctest/doctest.h>
#include <sqlite3.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <vector>

#include "lockcore/locks/lock_table.h"
#include "lockcore/store/new_cell.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

struct Release {
  const char* name;
  int log_format;
  int state_format;
  size_t holds = 3;
};
constexpr Release kReleases[] = {{"log4-state9", 4, 9},      {"log4-state10", 4, 10},
                                 {"log4-state11", 4, 11},    {"log4-state12", 4, 12},
                                 {"log4-state13", 4, 13, 4}, {"log4-state14", 4, 14, 4}};

void unpack(const std::string& archive, const std::string& dir) {
  std::filesystem::create_directories(dir);
  const std::string command =
      "tar -C '" + dir + "' -xf '" + std::string(HOLDFAST_TEST_DATA) + "/" + archive + ".tar.xz'";
  REQUIRE(std::system(command.c_str()) == 0);
}

// What an older release relies on: the version, and each table's columns in their order.
struct Shape {
  int version = 0;
  std::map<std::string, std::vector<std::string>> tables;
};
int add_row(void* shape, int, char** values, char**) {
  static_cast<Shape*>(shape)->tables[values[0]].push_back(values[1]);
  return 0;
}
int set_version(void* shape, int, char** values, char**) {
  static_cast<Shape*>(shape)->version = std::atoi(values[0]);
  return 0;
}
Shape shape_of(const std::string& path) {
  Shape shape;
  sqlite3* db = nullptr;
  REQUIRE(sqlite3_open(path.c_str(), &db) == SQLITE_OK);
  const char* columns =
      "SELECT t.name, c.name || ' ' || c.type || ' ' || c.\"notnull\" || c.pk FROM sqlite_schema t"
      " JOIN pragma_table_info(t.name) c WHERE t.type = 'table' ORDER BY t.name, c.cid";
  CHECK(sqlite3_exec(db, columns, &add_row, &shape, nullptr) == SQLITE_OK);
  CHECK(sqlite3_exec(db, "PRAGMA user_version", &set_version, &shape, nullptr) == SQLITE_OK);
  sqlite3_close(db);
  return shape;
}

void check_kept(const Shape& old, const Shape& now, bool may_add_columns) {
  CHECK(now.version == old.version);
  for (const auto& table : old.tables) {
    const std::string& name = table.first;
    const auto& columns = table.second;
    CAPTURE(name);
    REQUIRE(now.tables.contains(name));
    const auto& has = now.tables.at(name);
    CHECK(std::ranges::equal(columns, std::span(has).first(std::min(columns.size(), has.size()))));
    CHECK((may_add_columns || has.size() == columns.size()));
  }
}

struct Opened {
  base::RecoveredLog log;
  base::StateRows rows;
};
// Twice: what the first opening changed is read as well.
Opened open_twice(const std::string& dir, base::NodeId self) {
  Opened opened;
  for (int i = 0; i < 2; ++i) {
    store::LogDb log(dir, self, {}, "boot");
    store::StateDb state(dir, log.state_file(), log.incarnation());
    opened.rows = state.load();
    opened.log = log.recover(opened.rows.meta.applied);
    locks::LockTable table;
    const auto problem = table.restore(base::StateRows(opened.rows));
    CHECK_MESSAGE(!problem, *problem);
    base::StateWrite write;
    write.meta = opened.rows.meta;
    state.write(write);
    if (i == 0) log.close();
  }
  return opened;
}

}  // namespace

TEST_CASE(
    "old data: a directory of each earlier release is opened, and could be by that one again") {
  struct Left {
    const char* what;
    uint64_t node;
  };
  for (const Release& release : kReleases) {
    for (const Left& left : {Left{"stopped", 1}, Left{"killed", 1}, Left{"node3", 3}}) {
      const std::string archive = std::string(release.name) + "-" + left.what;
      CAPTURE(archive);
      TempDir dir;
      unpack(archive, dir.data());
      unpack(archive, dir.path() + "/as-it-was");
      const Shape log = shape_of(dir.path() + "/as-it-was/log.db");
      const Shape state = shape_of(dir.path() + "/as-it-was/state.db");
      CHECK(log.version == release.log_format);
      CHECK(state.version == release.state_format);

      const Opened opened = open_twice(dir.data(), {left.node});
      CHECK(opened.log.damage == "");
      CHECK(opened.log.founding == base::FoundingState::kFounded);
      CHECK(opened.log.promised);
      CHECK(opened.rows.holds.size() == release.holds);
      CHECK(opened.rows.waiters.size() == 1);
      CHECK(opened.rows.forced_holds.size() == (release.state_format >= 14 ? 1 : 0));
      const auto has_note = [](const base::LeaseRow& lease) {
        return std::string_view(lease.end_note) == "exit status 0";
      };
      CHECK(std::ranges::any_of(opened.rows.leases, has_note) == (release.state_format >= 13));
      const bool knows_rules = release.state_format >= 11;
      CHECK(opened.rows.policies.size() == (knows_rules ? 3 : 2));
      CHECK(opened.rows.rules.size() == (knows_rules ? 1 : 0));
      CHECK(std::ranges::any_of(opened.rows.keys, [](const base::KeyRow& key) {
        return key.key == "billing/state" && key.value == "closed";
      }));
      check_kept(log, shape_of(dir.data() + "/log.db"), false);
      check_kept(state, shape_of(dir.data() + "/state.db"), true);
    }
  }
}

TEST_CASE("old data: a backup of each earlier release is looked at and restored") {
  for (const Release& release : kReleases) {
    TempDir dir;
    unpack(std::string(release.name) + "-backup", dir.path());
    const std::string backup = dir.path() + "/cell.hf";
    const store::BackupInfo info = store::inspect_backup(backup);
    CHECK(info.holds == release.holds);
    CHECK(info.events > 10);
    store::NewCell cell = store::cell_after(info.meta, info.meta.applied, 1'800'000'000'000, {});
    cell.config = {{55}, {1}, {{{1}, {101}, "a:1", true}}, {}, {1}};
    store::restore_backup(backup, dir.data(), {1}, cell);
    store::LogDb log(dir.data(), {1}, {}, "boot");
    const base::StateRows rows =
        store::StateDb(dir.data(), log.state_file(), log.incarnation()).load();
    CHECK(rows.holds.empty());
    CHECK(rows.keys.size() == 3);  // without the one that hung on a lease
  }
}

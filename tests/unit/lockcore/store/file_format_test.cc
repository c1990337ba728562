// From one file format to the next: an older release opens what a newer one left, and the other way
// round, until the cell's feature level is raised (data_dir.h, base/row_fields.h).
#include <doctest/doctest.h>

#include "lockcore/store/data_dir.h"
#include "lockcore/store/row_codec.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

// A table as one release made it, and as the next one has it.
struct OldRow {
  uint64_t id = 0;
  std::string name;
};
struct NewRow {
  uint64_t id = 0;
  std::string name;
  uint64_t weight = 0;
  std::string colour;
};

}  // namespace

namespace holdfast::base {

template <>
struct Table<OldRow> {
  static constexpr const char* kName = "thing";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("id", row.id);
    visitor("name", row.name);
  }
};
template <>
struct Table<NewRow> {
  static constexpr const char* kName = "thing";
  template <class V, class R>
  static void visit(V& visitor, R& row) {
    visitor("id", row.id);
    visitor("name", row.name);
    visitor.added(kBoundedWorkLevel, "weight", row.weight);
    visitor.added(kBoundedWorkLevel, "colour", row.colour);
  }
};

}  // namespace holdfast::base

namespace {

constexpr store::FormatVersion kOldVersions[] = {{4, {1}}};
constexpr store::FormatVersion kNewVersions[] = {{4, {1}}, {5, {3}}};
constexpr store::FileFormat kOld{"thing database", 7, kOldVersions};
constexpr store::FileFormat kNew{"thing database", 7, kNewVersions};

struct Things {
  Things() {
    std::filesystem::create_directory(dir.data());
    store::create_database(files, dir.data(), "things.db", kOld, [](store::Connection& made) {
      made.exec(
          "CREATE TABLE thing (id INTEGER PRIMARY KEY, name TEXT NOT NULL,"
          " sum INTEGER NOT NULL) STRICT");
      store::RowWriter<OldRow>(made).put({1, "old"});
    });
  }

  TempDir dir;
  store::FileSystem& files = store::FileSystem::real();
  const std::string path = dir.data() + "/things.db";
  store::Connection open() { return {files, path, {}}; }
};

template <class Row>
std::vector<Row> rows_of(store::Connection& db, bool& are_whole) {
  store::OwnerPool owners;
  store::RowReader<Row> reader(db, owners);
  std::vector<Row> rows;
  are_whole = true;
  while (reader.next()) are_whole &= reader.read(rows.emplace_back());
  return rows;
}

}  // namespace

TEST_CASE("file format: a later release adds its columns, and an older one reads on and writes") {
  Things things;
  bool are_whole = false;
  {
    store::Connection db = things.open();
    // Only looked at, it lacks the columns.
    CHECK(rows_of<NewRow>(db, are_whole).at(0).colour.empty());
    CHECK(are_whole);
    store::complete_tables<NewRow>(db);
    store::complete_tables<NewRow>(db);  // at every opening
    store::RowWriter<NewRow>(db).put({2, "new", 0, ""});
  }
  {
    store::Connection db = things.open();
    CHECK(rows_of<OldRow>(db, are_whole).size() == 2);
    CHECK(are_whole);
    store::RowWriter<OldRow>(db).put({3, "old again"});
  }
  store::Connection db = things.open();
  store::RowWriter<NewRow>(db).put({4, "new", 17, "blue"});
  const std::vector<NewRow> rows = rows_of<NewRow>(db, are_whole);
  REQUIRE(rows.size() == 4);
  CHECK(are_whole);
  CHECK(rows[2].weight == 0);
  CHECK(rows[3].weight == 17);
  CHECK(rows[3].colour == "blue");
  // What says more than the older release knows, it may not take for whole.
  rows_of<OldRow>(db, are_whole);
  CHECK_FALSE(are_whole);
}

TEST_CASE(
    "file format: with the cell's level the version rises, and the older release refuses it") {
  Things things;
  const auto examine = [&](const store::FileFormat& format) {
    return refusal_of([&] { store::examine_database(things.files, things.path, format); });
  };
  const auto raise = [&](uint64_t level) {
    store::Connection db = things.open();
    store::raise_version(db, kNew, {level});
    db.checkpoint();
  };
  raise(2);
  CHECK_FALSE(examine(kOld).thrown);
  CHECK_FALSE(examine(kNew).thrown);
  raise(3);
  const Refused refused = examine(kOld);
  CHECK(refused.says(
      "has format 5, but this program supports 4; start the version of holdfastd that"));
  CHECK_FALSE(examine(kNew).thrown);
  raise(2);  // it never goes back
  CHECK(examine(kOld).thrown);
}

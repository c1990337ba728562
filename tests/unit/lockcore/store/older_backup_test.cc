// The backup that a client of an older release gets.
#include "lockcore/store/older_backup.h"

#include <doctest/doctest.h>

#include <numeric>

#include "lockcore/base/row_fields.h"
#include "lockcore/store/sqlite.h"
#include "tests/unit/lockcore/store/samples.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

constexpr size_t kLowByteOfUserVersion = 63;

struct Record {
  Record() {
    std::filesystem::create_directories(dir.data());
    state = open_state(dir.data());
    base::Owner owner;
    owner.host = "web-1";
    owner.proven.name = "alice";
    owner.proven.groups = {"@billing"};
    const auto alice = std::make_shared<const base::Owner>(owner);
    base::StateWrite write = next_write();
    write.config.emplace().level = base::kRulesLevel;
    for (uint64_t id = 1; id <= 300; ++id) {
      write.leases.put.push_back({{id}, {1}, 1000, 0, base::Secret(std::string(16, 's')), alice});
      write.leases.put.back().losses = 2;
    }
    write.keys.put.emplace_back().key = "kept";
    write.policies.put.push_back({{base::PolicyKind::kDrain, "billing/"}});
    base::EventRow event;
    event.revision = {1};
    event.owner = alice;
    write.events = std::make_shared<const base::EventRows>(base::EventRows{event});
    state->write(write);
  }

  base::StateWrite next_write() {
    base::StateWrite write;
    write.meta.applied = {++slot};
    write.meta.revision = {slot};
    return write;
  }
  base::SnapshotPart read(base::SnapshotId id, uint64_t offset) {
    const store::OlderBackupQuery query{known, id, offset, 10'000, {slot}};
    return std::get<base::SnapshotPart>(backup.read(dir.data() + "/state.db", query, stop));
  }
  // Returns its format.
  int save() {
    std::string bytes;
    for (base::SnapshotPart part = read(0, 0); part.id != 0; part = read(part.id, part.end())) {
      bytes += *part.bytes;
    }
    write_file(saved, bytes);
    return bytes.at(kLowByteOfUserVersion);
  }

  TempDir dir;
  std::string saved = dir.data() + "/cell.hf";
  std::unique_ptr<store::StateDb> state;
  store::OlderBackup backup;
  base::FeatureLevel known = base::kAdoptionLevel;  // by the client
  uint64_t slot = 0;
  std::atomic<bool> stop = false;
};

}  // namespace

TEST_CASE("older backup: it has every row, and nothing that a later level added") {
  Record record;
  CHECK(record.save() == 9);
  const store::StateDb::Contents contents = store::StateDb::inspect(record.saved);
  CHECK(contents.rows.config.level == base::kAdoptionLevel);
  CHECK(contents.rows.keys.size() == 1);
  CHECK(contents.rows.policies.size() == 1);
  CHECK(contents.events == 1);
  CHECK(contents.rows.leases.size() == 300);
  for (const base::LeaseRow& lease : contents.rows.leases) {
    CHECK(lease.owner->host == "web-1");
    CHECK(base::LevelOfRow::of(lease) == base::kFirstLevel);
  }
  CHECK(record.state->load().leases.at(0).owner->proven.name == "alice");
  for (const auto& file : std::filesystem::directory_iterator(record.dir.data())) {
    CHECK(file.path().filename().string().find(".new") == std::string::npos);
  }
}

TEST_CASE("older backup: what a restore would lose keeps the format from the older release") {
  Record record;
  base::StateWrite write = record.next_write();
  SUBCASE("a rule") {
    write.rules.put.push_back({{"", "alice"}, base::Right::kAdmin});
  }
  SUBCASE("a capacity") {
    write.policies.put.push_back({{base::PolicyKind::kCapacity, "pool"}});
  }
  SUBCASE("rules that forbid everything") {
    write.meta.rules_enabled = true;
  }
  record.state->write(write);
  CHECK(record.save() == 11);
  CHECK(store::StateDb::inspect(record.saved).rows.leases.at(0).owner->proven.name == "alice");
}

TEST_CASE("older backup: a client of level 4 gets the rules that it knows, and no permit numbers") {
  Record record;
  record.known = base::kRulesLevel;
  base::StateWrite write = record.next_write();
  write.meta.has_level_5 = write.meta.rules_enabled = true;
  write.rules.put.push_back({{"", "alice"}, base::Right::kAdmin});
  std::vector<uint32_t> numbers(3'000);
  std::iota(numbers.begin() + 1, numbers.end(), 5);
  write.locks.put.push_back({.name = "pool", .delay_permit_numbers = numbers});
  write.holds.put.push_back({.token = {2}, .lock = "pool", .permit_numbers = {1, 3}});
  const base::EventRow grant{.revision = {2}, .permit_numbers = {1, 3}};
  write.events = std::make_shared<const base::EventRows>(base::EventRows{grant});
  record.state->write(write);
  CHECK(record.state->load().locks.at(0).delay_permit_numbers == numbers);
  CHECK(record.state->load().holds.at(0).permit_numbers == std::vector<uint32_t>{1, 3});

  CHECK(record.save() == 11);
  const base::StateRows rows = store::StateDb::inspect(record.saved).rows;
  CHECK(rows.meta.rules_enabled);
  CHECK(rows.rules.size() == 1);
  CHECK_FALSE(rows.meta.has_level_5);
  CHECK(rows.holds.at(0).permit_numbers.empty());
  CHECK(rows.locks.at(0).delay_permit_numbers.empty());
  {
    store::Connection saved(store::FileSystem::real(), record.saved, {.frozen = true});
    CHECK_FALSE(store::Statement(saved, "SELECT 1 FROM event WHERE permit_numbers != ''").step());
  }

  write = record.next_write();
  write.rules.put.push_back({{"", "@tls:any"}, base::Right::kNone});
  record.state->write(write);
  CHECK(record.save() == 12);
}

TEST_CASE("older backup: a copy is read on while the record changes, until a newer one is made") {
  Record record;
  const base::SnapshotPart first = record.read(0, 0);
  record.state->write(record.next_write());
  CHECK(record.read(first.id, first.end()).slot == base::Slot{1});
  CHECK(record.read(0, 0).slot == base::Slot{2});
  CHECK(record.read(first.id, first.end()).id == 0);
}

TEST_CASE("older backup: a record that is behind what the client has seen gives none") {
  Record record;
  const base::StateWrite late = record.next_write();
  CHECK(record.read(0, 0).id == 0);
  record.state->write(late);
  CHECK(record.read(0, 0).slot == late.meta.applied);
}

TEST_CASE("older backup: a copy that is broken off leaves no file") {
  Record record;
  const auto files = store::FileSystem::real().list(record.dir.data());
  record.stop = true;
  const store::OlderBackupQuery query{base::kAdoptionLevel, 0, 0, 10'000};
  CHECK(std::holds_alternative<base::Error>(
      record.backup.read(record.dir.data() + "/state.db", query, record.stop)));
  CHECK(store::FileSystem::real().list(record.dir.data()).size() == files.size());
}

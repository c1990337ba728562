// What log.db keeps about members beyond its first format, and what an older release sees of it.
#include <doctest/doctest.h>

#include "lockcore/store/log_db.h"
#include "lockcore/store/sqlite.h"
#include "lockcore/store/state_db.h"
#include "tests/unit/lockcore/store/temp_dir.h"

using namespace holdfast;
using namespace holdfast::store_test;

namespace {

// Writes this into log.db, and returns what the next start finds.
base::RecoveredLog found_after(const TempDir& dir, const base::LogWrite& write) {
  {
    store::LogDb log(dir.data(), {1}, {101}, "boot");
    const store::StateDb state(dir.data(), log.state_file(), log.incarnation());
    log.write({&write, 1});
  }
  return store::LogDb(dir.data(), {1}, {}, "boot").recover({});
}

uint64_t version_for_older_releases(const TempDir& dir) {
  store::Connection db(store::FileSystem::real(), dir.data() + "/log.db", {.exclusive = true});
  store::Statement select(db, "SELECT config_version FROM meta");
  REQUIRE(select.step());
  return select.number(0);
}

}  // namespace

TEST_CASE("log: the first release prefers the recorded configuration, which has the removed ids") {
  TempDir dir;
  base::LogWrite write;
  write.config = {{55}, {2}, {{{1}, {101}, "a:1", true}}, {{2}}, base::kAdoptionLevel};
  CHECK(found_after(dir, write).config.version.value == 2);
  CHECK(version_for_older_releases(dir) == 1);

  SUBCASE("a cell that can't go back any more") {
    write.config->version = {3};
    write.config->level = base::kBoundedWorkLevel;
  }
  SUBCASE("a new cell in the same directory") {
    write.config = {{56}, {1}, {{{1}, {101}, "a:1", true}}, {}, base::kAdoptionLevel};
  }
  CHECK(found_after(dir, write).config.version == write.config->version);
  CHECK(version_for_older_releases(dir) == write.config->version.value);
}

TEST_CASE("log: where the peers have answered is kept, until a new cell forgets them") {
  TempDir dir;
  base::LogWrite write;
  write.peers = {{.node = {2}, .start_count = 1},
                 {.node = {3}, .answered_at = ""},
                 {.node = {4}, .start_count = 2, .answered_at = "d:1"}};
  CHECK(found_after(dir, write).peers == write.peers);
  write.forget_peers = true;
  write.peers = {{.node = {4}, .start_count = 1}};
  CHECK(found_after(dir, write).peers == write.peers);
}

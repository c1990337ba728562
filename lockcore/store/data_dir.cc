// S2: a start believes only what it has checked.
#include "lockcore/store/data_dir.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <vector>

#include "lockcore/store/sqlite.h"
#include "lockcore/store/store_error.h"
#include "lockcore/store/wal_scan.h"

namespace holdfast::store {
namespace {

using Kind = StoreError::Kind;

constexpr const char* kStateFile = "state.db";
constexpr const char* kOtherStateFile = "state-0.db";
constexpr const char* kStateFileAbove = "state-1.db";  // of found_above()

void sync_and_drop(File& file) {
  file.sync();
  file.drop_cache();  // only clean pages are dropped, hence the sync before
}

// Reads it from end to end, into the page cache. The checks that follow walk through whole tables
// from their last page to their first, for which a disk takes ten times as long.
void read_through(File& file) {
  std::vector<char> buffer(1 << 20);
  for (uint64_t offset = 0;;) {
    const size_t n = file.read(offset, buffer.data(), buffer.size());
    if (n == 0) return;
    offset += n;
  }
}

// Reads SQLite's header (sqlite.org/fileformat2.html, 1.3) without SQLite, which might start to
// recover another program's database. Ours never changes after create_database().
void check_header(File& file, const std::string& path, const FileFormat& format) {
  unsigned char header[100];
  const size_t n = file.read_all(0, header, sizeof header);
  if (n == 0) {
    throw StoreError(Kind::kDamaged, path + ": is empty, so the file is damaged", kReplaceAdvice);
  }
  const bool is_sqlite = n == sizeof header && std::memcmp(header, "SQLite format 3", 16) == 0;
  if (!is_sqlite) {
    throw StoreError(
        Kind::kForeign, path + ": is not an SQLite database",
        std::string("if it is another program's file, give "
                    "the node a directory of its own (--data-dir); if it was Holdfast's ") +
            format.name + ", it is damaged: " + kReplaceAdvice);
  }
  if (big_endian(header + 68) != format.application_id) {
    throw StoreError(Kind::kForeign,
                     path + ": is an SQLite database, but not Holdfast's " + format.name,
                     "give the node a directory of its own (--data-dir)");
  }
  const uint32_t version = big_endian(header + 60);
  const uint32_t oldest = format.versions.front().number, newest = format.versions.back().number;
  if (version >= oldest && version <= newest) return;
  std::string known = std::to_string(oldest);
  if (newest != oldest) known += " to " + std::to_string(newest);
  throw StoreError(Kind::kForeign, path + ": has format " + std::to_string(version) +
                                       ", but this program supports " + known +
                                       "; start the version of holdfastd that wrote it");
}

std::string directory_of(const std::string& path) {
  const std::string parent = std::filesystem::path(path).parent_path();
  return parent.empty() ? "." : parent;
}

[[noreturn]] void refuse_wal(const std::string& path, const WalDamage& damage) {
  throw StoreError(Kind::kDamaged,
                   path + "-wal: " + damage.what + ": acknowledged transactions are lost",
                   kReplaceAdvice);
}

}  // namespace

bool has_state_file(FileSystem& files, const std::string& dir) {
  for (const std::string& name : files.list(dir)) {
    if (name.starts_with("state") && name.ends_with(".db")) return true;
  }
  return false;
}

std::string other_state_file(const std::string& current) {
  return current == kStateFile ? kOtherStateFile : kStateFile;
}

namespace {

// A record that is not the current one, or an unfinished one; or what SQLite keeps beside these.
bool is_left_over(std::string_view name, std::string_view current) {
  const size_t dot = std::min(name.find(".db"), name.size());
  const std::string_view stem = name.substr(0, dot), ending = name.substr(dot);
  if (ending == ".db.new" || ending == ".db.new-wal" || ending == ".db.new-shm") {
    // Older releases wrote snapshots under their slots' names, too.
    constexpr std::string_view kNumbered = "state-";
    return stem == "state" || (stem.starts_with(kNumbered) && stem != kNumbered &&
                               stem.find_first_not_of("0123456789", kNumbered.size()) == stem.npos);
  }
  if (stem != "state" && stem != "state-0") return false;
  if (name.substr(0, dot + 3) == current) return false;
  return ending == ".db" || ending == ".db-wal" || ending == ".db-shm" || ending == ".db-mark";
}

}  // namespace

void remove_old_state_files(FileSystem& files, const std::string& dir, const std::string& current) {
  // Only a node's own record has a mark: an operator's copy of this name stays.
  const std::string above = dir + "/" + kStateFileAbove;
  const std::vector<std::string> names = files.list(dir);
  const bool is_marked = std::ranges::count(names, std::string(kStateFileAbove) + "-mark") != 0;
  if (is_marked && current != kStateFileAbove) remove_database(files, above);
  for (const std::string& name : names) {
    if (is_left_over(name, current)) files.remove(dir + "/" + name);
  }
}

WalScan examine_database(FileSystem& files, const std::string& path, const FileFormat& format,
                         const WalMark& written) {
  const std::unique_ptr<File> file = files.open(path);
  if (!file) fail_io(path, "can't open it", ENOENT);
  sync_and_drop(*file);
  check_header(*file, path, format);
  WalScan scan;
  if (const std::unique_ptr<File> wal = files.open(path + "-wal")) {
    sync_and_drop(*wal);
    scan = scan_wal(*wal, written);
  }
  if (scan.damage) refuse_wal(path, *scan.damage);
  read_through(*file);
  return scan;
}

WalScan examine_backup(FileSystem& files, const std::string& path, const FileFormat& format) {
  const std::unique_ptr<File> file = files.open_to_read(path);
  if (!file) fail_io(path, "can't open it", ENOENT);
  check_header(*file, path, format);
  WalScan scan;
  if (const std::unique_ptr<File> wal = files.open_to_read(path + "-wal")) scan = scan_wal(*wal);
  if (scan.damage) refuse_wal(path, *scan.damage);
  return scan;
}

bool is_in_use(FileSystem& files, const std::string& path) {
  return files.is_held(directory_of(path));
}

void remove_database(FileSystem& files, const std::string& path) {
  for (const char* suffix : {"", "-wal", "-shm", "-mark"}) files.remove(path + suffix);
}

bool raise_version(Connection& db, const FileFormat& format, base::FeatureLevel level) {
  uint32_t wanted = format.versions.front().number;
  for (const FormatVersion& version : format.versions) {
    if (version.since <= level) wanted = version.number;
  }
  Statement ask(db, "PRAGMA user_version");
  const bool is_older = ask.step() && ask.number(0) < wanted;
  ask.reset();
  if (is_older) db.exec(("PRAGMA user_version=" + std::to_string(wanted)).c_str());
  return is_older;
}

std::string create_draft(FileSystem& files, const std::string& dir, const std::string& file,
                         const FileFormat& format, const std::function<void(Connection&)>& fill) {
  std::string draft = dir + "/" + file + ".new";
  remove_database(files, draft);  // what an interrupted start left
  files.create(draft);
  {
    Connection draft_db(files, draft, {.exclusive = true});
    draft_db.exec("BEGIN");
    draft_db.exec(("PRAGMA application_id=" + std::to_string(format.application_id)).c_str());
    raise_version(draft_db, format, base::kFirstLevel);
    fill(draft_db);
    draft_db.exec("COMMIT");
    draft_db.checkpoint();
  }
  files.remove(draft + "-wal");
  sync_and_drop(*files.open(draft));
  return draft;
}

void create_database(FileSystem& files, const std::string& dir, const std::string& file,
                     const FileFormat& format, const std::function<void(Connection&)>& fill) {
  const std::string path = dir + "/" + file;
  // An old WAL beside a new database would be taken for its own.
  remove_database(files, path);
  files.rename(create_draft(files, dir, file, format, fill), path);
  files.sync_directory(dir);
}

}  // namespace holdfast::store

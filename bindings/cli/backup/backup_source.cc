#include "bindings/cli/backup/backup_source.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <string_view>
#include <variant>

#include "bindings/cli/process/unique_fd.h"
#include "lockcore/node/last_state.h"
#include "lockcore/store/log_db.h"
#include "lockcore/store/state_db.h"

namespace holdfast::cli {
namespace {

using StoreKind = store::StoreError::Kind;

[[noreturn]] void refuse_source(const std::string& why) {
  throw Failure(kExitConfig, "invalidArgument", why);
}

bool is_named_like_record(const std::string& name) {
  return name.starts_with("state") && name.ends_with(".db");
}

std::vector<std::string> records_in(const std::string& dir) {
  std::vector<std::string> names = store::FileSystem::real().list(dir);
  std::erase_if(names, [](const std::string& name) { return !is_named_like_record(name); });
  return names;
}

void copy_database(const std::string& dir, const std::string& name, Scratch& scratch) {
  for (const char* suffix : {"", "-wal", "-mark"}) {
    const std::string path = dir + "/" + name + suffix;
    const UniqueFd from(open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (from.get() < 0 && errno != ENOENT) fail_on_file(path, "can't open it");
    if (from.get() >= 0) scratch.add(name + suffix, from.get(), path);
  }
}

std::unique_ptr<store::LogDb> open_log_copy(const std::string& dir, Scratch& scratch) {
  copy_database(dir, "log.db", scratch);
  // LogDb refuses to open unless its state file exists, but that file's name is stored in log.db.
  // So create an empty placeholder for every state file of the original directory.
  for (const std::string& name : records_in(dir)) {
    store::FileSystem::real().create(scratch.dir() + "/" + name);
  }
  const auto open_as = [&](base::NodeId id) {
    return std::make_unique<store::LogDb>(scratch.dir(), id, base::Incarnation{}, "");
  };
  try {
    return open_as(base::NodeId{1});
  } catch (const store::OtherOwner& other) {
    return open_as(other.owner);
  }
}

// Copies state.db, and applies the rest of the log to the copy.
void apply_log(const std::string& dir, store::LogDb& log, Scratch& scratch, BackupSource& source) {
  copy_database(dir, log.state_file(), scratch);
  store::StateDb state(scratch.dir(), log.state_file(), log.incarnation());
  base::StateRows rows = state.load();
  const base::RecoveredLog recovered = log.recover(rows.meta.applied);
  if (!recovered.damage.empty()) throw store::StoreError(StoreKind::kDamaged, recovered.damage);
  locks::LockTable table;
  if (const auto contradiction = table.restore(std::move(rows))) {
    throw store::StoreError(StoreKind::kDamaged,
                            "the state database is inconsistent: " + *contradiction);
  }
  const auto result = node::last_state_of(recovered, base::kFeatureLevel, table);
  if (const auto* refused = std::get_if<std::string>(&result)) refuse_source(dir + ": " + *refused);
  const auto& last = std::get<node::LastState>(result);
  if (last.unrecorded.meta.applied) state.write(last.unrecorded);
  state.checkpoint();
  source.file = scratch.dir() + "/" + log.state_file();
  source.info.cell = recovered.config.cell;
  source.has_whole_log =
      recovered.entries.empty() || recovered.entries.back().slot <= last.meta.applied;
  if (!source.has_whole_log) {
    source.notes.push_back(
        dir + ": its log has a gap after slot " + std::to_string(last.meta.applied.value) +
        ", so later changes are omitted: another node may have a more complete log");
  }
}

std::string with_original_path(std::string text, const std::string& copy,
                               const std::string& original) {
  for (size_t at = 0; (at = text.find(copy, at)) != text.npos; at += original.size()) {
    text.replace(at, copy.size(), original);
  }
  return text;
}

// Fills in `source`, or returns why the log can't be used. If `record` is not empty, the log is
// used only if that is the name of its state file.
std::string read_directory(const std::string& dir, const std::string& record, Scratch& scratch,
                           BackupSource& source) {
  store::FileSystem& files = store::FileSystem::real();
  std::string running = "a running node is using " + dir;
  if (files.is_held(dir)) return running;
  if (!files.exists(dir + "/log.db")) return dir + " has no log.db";
  try {
    const std::unique_ptr<store::LogDb> log = open_log_copy(dir, scratch);
    if (!record.empty() && record != log->state_file()) {
      std::string other = "the node's record is " + log->state_file() +
                          " (its current state database), not this file";
      // The user named a file that isn't the node's current state. If it has a name that nodes use,
      // or a `-mark` file, it is an outdated state and is refused. Any other file is an operator's
      // copy, and is used without the log.
      const bool is_superseded = record == "state.db" || record == "state-0.db" ||
                                 record == "state-1.db" ||
                                 files.exists(dir + "/" + record + "-mark");
      if (is_superseded)
        refuse_source(dir + "/" + record + ": " + other + ". Specify the data directory instead");
      return other;
    }
    apply_log(dir, *log, scratch, source);
  } catch (const store::StoreError& error) {
    if (error.kind == StoreKind::kIo || error.kind == StoreKind::kFull) throw;
    return with_original_path(error.problem, scratch.dir(), dir);
  }
  return files.is_held(dir) ? running : "";
}

void open_directory(const std::string& dir, Scratch& scratch, BackupSource& source) {
  const std::string why = read_directory(dir, "", scratch, source);
  if (why.empty()) return;
  if (store::FileSystem::real().is_held(dir)) {
    refuse_source(why + ": stop it, or back the cell up with `lockctl snapshot save`");
  }
  std::string records;
  for (const std::string& name : records_in(dir)) records += " " + dir + "/" + name;
  if (records.empty()) refuse_source(why + ": it is not a node's data directory");
  refuse_source(
      why +
      ". Use another node's directory. Or, to use the state database without the changes that " +
      "only this log contains, name the record itself:" + records);
}

void open_record(const std::filesystem::path& path, Scratch& scratch, BackupSource& source) {
  const std::string dir = path.has_parent_path() ? path.parent_path().native() : ".";
  store::FileSystem& files = store::FileSystem::real();
  if (!files.exists(dir + "/log.db")) return;
  if (!files.exists(path)) {
    source.notes.push_back("there is no " + path.native() +
                           ": using the state database that log.db refers to");
    return open_directory(dir, scratch, source);
  }
  const std::string why = read_directory(dir, path.filename(), scratch, source);
  if (why.empty()) return;
  source.file = path;
  source.has_whole_log = false;
  source.notes = {
      "the log in the same directory is not used, so the last changes may be missing: " + why};
}

std::string copy_of_stream(const std::string& given, Scratch& scratch) {
  const UniqueFd from(given == "-" ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                                   : open(given.c_str(), O_RDONLY | O_NOCTTY | O_CLOEXEC));
  if (from.get() < 0) fail_on_file(given, "can't open it");
  if (isatty(from.get())) {
    throw UsageError("can't read a backup from a terminal: redirect stdin, or specify a file");
  }
  return scratch.add("input", from.get(), given);
}

// The command that decompresses the file to the standard output. Empty: the file isn't compressed.
std::string_view unpacker_of(const std::string& file) {
  struct Format {
    std::string_view magic, command;
  };
  constexpr auto kFormats = std::to_array<Format>({{"\x1f\x8b", "gzip -dc"},
                                                   {"\x1f\x9d", "gzip -dc"},  // of compress(1)
                                                   {"BZh", "bzip2 -dc"},
                                                   {"\xfd\x37zXZ", "xz -dc"},
                                                   {"\x28\xb5\x2f\xfd", "zstd -dc"},
                                                   {"\x50\x2a\x4d\x18", "zstd -dc"},  // of pzstd
                                                   {"\x04\x22\x4d\x18", "lz4 -dc"},
                                                   {"LZIP", "lzip -dc"},
                                                   {"\x89LZO", "lzop -dc"},
                                                   {"PK\x03\x04", "unzip -p"}});
  std::array<char, 8> start{};
  const UniqueFd fd(open(file.c_str(), O_RDONLY | O_CLOEXEC));
  if (read(fd.get(), start.data(), start.size()) <= 0) return {};  // the store reports the error
  for (const Format& format : kFormats) {
    if (std::string_view(start.data(), start.size()).starts_with(format.magic))
      return format.command;
  }
  return {};
}

// Reports a compressed backup as such. The store would report it as corrupt, and the operator might
// then discard a good backup.
void refuse_compressed(const std::string& file, const std::string& given) {
  const std::string_view unpacker = unpacker_of(file);
  if (unpacker.empty()) return;
  // Name the file only if it is safe to paste into a shell, and is not a stream that was consumed.
  const auto is_plain = [](unsigned char c) {
    return isalnum(c) != 0 ||
           std::string_view("/._-+:").find(static_cast<char>(c)) != std::string_view::npos;
  };
  const bool can_be_pasted =
      file == given && given[0] != '-' && std::ranges::all_of(given, is_plain);
  refuse_source((given == "-" ? "the standard input" : given) + " is compressed: unpack it with `" +
                std::string(unpacker) + " " + (can_be_pasted ? given : "FILE") +
                "` first. To read from a pipe, use - as the file name");
}

}  // namespace

BackupSource open_backup(const std::string& given, Scratch& scratch) {
  namespace fs = std::filesystem;
  BackupSource source{.file = given};
  std::error_code error;
  const fs::file_status status = fs::status(given, error);
  if (given == "-" || fs::is_other(status)) {
    source.file = copy_of_stream(given, scratch);
  } else if (fs::is_directory(status)) {
    open_directory(given, scratch, source);
  } else if (is_named_like_record(fs::path(given).filename())) {
    open_record(given, scratch, source);
  }
  if (access(source.file.c_str(), R_OK) != 0) fail_on_file(given, "can't open it");
  refuse_compressed(source.file, given);
  try {
    const base::CellId cell_of_log = source.info.cell;
    source.info = store::inspect_backup(source.file);
    if (cell_of_log) source.info.cell = cell_of_log;
  } catch (const store::StoreError& failure) {
    std::string text = failure.problem;
    if (text.starts_with(source.file)) text.replace(0, source.file.size(), given);
    throw store::StoreError(failure.kind, text, failure.node_advice);
  }
  return source;
}

}  // namespace holdfast::cli

// lockctl snapshot: the backup of a cell: saving it online, looking at it, founding a new cell of
// it.
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <memory>

#include "bindings/cli/backup/backup_file.h"
#include "bindings/cli/backup/backup_source.h"
#include "bindings/cli/backup/restore_target.h"
#include "bindings/cli/exit_codes.h"
#include "bindings/cli/text/json.h"
#include "bindings/cli/text/people.h"
#include "bindings/cli/text/text.h"
#include "bindings/cli/verb.h"
#include "lockcore/base/kinship.h"
#include "lockcore/locks/rule_table.h"
#include "lockcore/store/new_cell.h"
#include "lockcore/store/state_db.h"
#include "rpc/address.h"
#include "rpc/typed_text.h"

namespace holdfast::cli {
namespace {

// What the store says of a file or a directory.
template <class Action>
auto with_store(Action action) {
  try {
    return action();
  } catch (const store::StoreError& error) {
    using Kind = store::StoreError::Kind;
    const bool is_io = error.kind == Kind::kIo || error.kind == Kind::kFull;
    std::string message = error.problem;
    // The store's advice is mostly for a node's own directory. A file that can't be read may be a
    // good one all the same.
    const bool for_a_node = !error.node_advice.empty();
    if (for_a_node && !is_io) {
      message +=
          "; this backup can't be used: take another one, or use what a stopped node has "
          "left: state.db in its data directory, or that whole directory";
    }
    throw Failure(is_io ? kExitIo : kExitConfig, is_io ? "internal" : "invalidArgument", message);
  }
}

// -- save -----------------------------------------------------------------------------------------

// "123 of 456 MB", on one line of a terminal that is written over.
class Progress {
 public:
  explicit Progress(const Globals& globals)
      : shown_(!globals.quiet && !globals.json && isatty(STDERR_FILENO)) {}
  ~Progress() {
    if (shown_ && told_at_ != Clock::time_point()) fputs("\r\033[K", stderr);
  }
  void tell(uint64_t done, uint64_t total) {
    const Clock::time_point now = Clock::now();
    if (!shown_ || now - told_at_ < std::chrono::milliseconds(100)) return;
    told_at_ = now;
    constexpr double kMb = 1e6;
    fprintf(stderr, "\r\033[Klockctl: %.0f of %.0f MB", static_cast<double>(done) / kMb,
            static_cast<double>(total) / kMb);
    fflush(stderr);
  }

 private:
  using Clock = std::chrono::steady_clock;
  const bool shown_;
  Clock::time_point told_at_;
};

void print_backup(Context& context, const std::string& path, const store::BackupInfo& info) {
  if (context.globals.json) return context.out.line(backup_to_json(path, info));
  Table table({"FILE", "SLOT", "REVISION", "AGE", "LEASES", "LOCKS", "HOLDS", "WAITERS", "CLIENTS",
               "EVENTS", "BYTES"});
  table.row(
      {path, std::to_string(info.meta.applied.value), std::to_string(info.meta.revision.value),
       format_age(static_cast<int64_t>(info.meta.wall_ms)), std::to_string(info.leases),
       std::to_string(info.locks), std::to_string(info.holds), std::to_string(info.waiters),
       std::to_string(info.clients), std::to_string(info.events), std::to_string(info.bytes)});
  table.print(context.out);
}

void require_path(const std::string& path) {
  if (path.empty())
    throw UsageError("FILE is empty: specify a file name, or - for stdin or stdout");
}

// The backup is usable even if the cell never learns of it, so a failure here is only reported.
void confirm_saved(const Context& context, Cell& cell) {
  try {
    cell.confirm_backup();
  } catch (const Error& error) {
    note(context, std::string("the backup is saved, but holdfast_last_backup_age_seconds may not "
                              "count it: ") +
                      error.what());
  }
}

int save(Context& context, const std::string& path, bool keeps_room) {
  require_path(path);
  BackupFile file(path);
  Cell cell = context.connect();
  uint64_t total = 0;
  {
    Progress progress(context.globals);
    cell.read_snapshot([&](const SnapshotPiece& piece) {
      if (keeps_room && piece.offset == 0) file.require_room(piece.total_bytes);
      file.write(piece.offset, piece.bytes);
      total = piece.total_bytes;
      progress.tell(piece.offset + piece.bytes.size(), total);
    });
  }
  const store::BackupInfo info = with_store([&] { return file.finish(total); });
  if (!file.is_standard_output()) print_backup(context, path, info);
  confirm_saved(context, cell);
  return kExitDone;
}

void add_save(Verbs& verbs, CLI::App* group) {
  auto path = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(
      group, "save", "Save the whole state of the running cell into a file",
      "The cell keeps serving clients. The backup is verified, and is renamed to FILE\n"
      "only when it is complete. It contains lease secrets, so protect it like the data\n"
      "directories. Symbolic links are followed. If FILE is a pipe or a device, it gets\n"
      "the backup after it was checked.\n"
      "\nExample:\n"
      "  lockctl snapshot save /backup/cell-$(date +%F).hf");
  add_text(app, "FILE", *path, "The output file, which is overwritten if it exists; - for stdout")
      .required();
  auto keeps_room = std::make_shared<bool>();
  add_flag(app, "--keep-room", *keeps_room,
           "Don't save the backup if it would leave too little free disk space; fail "
           "with exit status 73 instead");
  verbs.on(app, [path, keeps_room](Context& context) { return save(context, *path, *keeps_room); });
}

// -- inspect --------------------------------------------------------------------------------------

constexpr const char* kSourceHelp =
    "A file from `snapshot save`, or a stopped node's data directory; - for stdin";

BackupSource open_source(const Context& context, const std::string& path, Scratch& scratch) {
  require_path(path);
  BackupSource source = with_store([&] { return open_backup(path, scratch); });
  for (const std::string& text : source.notes) note(context, text);
  return source;
}

void add_inspect(Verbs& verbs, CLI::App* group) {
  auto path = std::make_shared<std::string>();
  CLI::App* app = verbs.add_under(
      group, "inspect", "Verify a backup, and summarize its contents",
      "Works offline. A corrupt or compressed file is rejected with exit status 78. You\n"
      "can also inspect or restore a stopped node's data directory: its log is applied\n"
      "to a copy, and the directory is not modified.\n"
      "\nExample:\n"
      "  lockctl snapshot inspect /backup/cell-2026-11-28.hf");
  add_text(app, "FILE", *path, kSourceHelp).required();
  verbs.on(app, [path](Context& context) {
    Scratch scratch;
    const BackupSource source = open_source(context, *path, scratch);
    std::error_code ignored;
    if (context.globals.json && *path != "-" && std::filesystem::is_directory(*path, ignored)) {
      const auto contents = with_store([&] { return store::StateDb::inspect(source.file); });
      context.out.line(directory_to_json(*path, source.info, contents.rows));
    } else {
      print_backup(context, *path, source.info);
    }
    return kExitDone;
  });
}

// -- restore --------------------------------------------------------------------------------------

struct RestoreOptions {
  std::string path;
  std::string data_dir;
  std::string cluster = "1=127.0.0.1:7420";
  uint64_t revision = 0;
  std::optional<std::chrono::milliseconds> longest_ttl;
};

uint64_t random_number() {
  uint64_t number = 0;
  if (getrandom(&number, sizeof number, 0) != sizeof number) fail_on_file("getrandom", "failed");
  return number | 1;
}

base::Member parse_member(const std::string& text, base::Incarnation origin) {
  std::string why;
  const auto typed = rpc::parse_member(text, why);
  if (!typed) throw UsageError("--cluster: " + why);
  return {base::NodeId{typed->id}, base::descendant_of(origin, random_number()),
          typed->address.text(), true};
}

// The founding record of the new cell.
base::Config new_config(const std::string& cluster, const store::BackupInfo& backup) {
  // A backup doesn't say which level its cell was founded with. This program can read it: so it is
  // no higher than that.
  base::Config config{
      store::heir_id(backup, random_number()), base::ConfigVersion{1}, {}, {}, base::kFeatureLevel};
  for (const std::string& item : rpc::split_list(cluster)) {
    config.members.push_back(parse_member(item, backup.incarnation));
  }
  std::ranges::sort(config.members, {}, &base::Member::id);
  const size_t size = config.members.size();
  if (size != 1 && size != 3 && size != 5) {
    throw UsageError("--cluster: a cell must have 1, 3 or 5 nodes, not " + std::to_string(size));
  }
  if (std::ranges::adjacent_find(config.members, {}, &base::Member::id) != config.members.end()) {
    throw UsageError("--cluster: a node is in the list twice");
  }
  return config;
}

// A backup may bring back a right that was taken away after it was saved.
void tell_rules(const Context& context, const store::BackupInfo& info) {
  if (info.rules.empty()) return;
  note(context, std::string("these access rules come back with the backup, and are ") +
                    (info.meta.rules_enabled ? "enabled:" : "disabled:"));
  for (const base::RuleRow& rule : info.rules) note(context, "  " + locks::rule_text(rule));
  if (!info.meta.rules_enabled) return;
  note(context,
       "set tls = \"required\" on every node: otherwise an "
       "unauthenticated client can impersonate a node");
}

uint64_t wait_ms_of(const RestoreOptions& options, const BackupSource& source) {
  if (options.longest_ttl) return static_cast<uint64_t>(options.longest_ttl->count());
  if (source.has_whole_log) return source.info.default_wait_ms;
  throw UsageError(
      "--longest-ttl is missing: a backup doesn't show the leases that were opened after it. Give "
      "the longest TTL plus lock-delay in use, or 0s if that much time has passed since the last "
      "old node stopped");
}

std::string wait_text(uint64_t wait_ms) {
  if (wait_ms == 0) return "The new cell grants locks as soon as it starts";
  return "For " + format_duration(std::chrono::milliseconds(wait_ms)) +
         " after it first starts, the new cell grants no lock, and attaches no key to a lease";
}

int restore(Context& context, const RestoreOptions& options) {
  Scratch scratch(with_store([&] { return check_restore_target(options.data_dir); }));
  const BackupSource source = open_source(context, options.path, scratch);
  const store::BackupInfo& info = source.info;
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  const auto wall_ms = static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count());
  store::NewCell cell =
      store::cell_after(info.meta, info.meta.applied, wall_ms, base::Revision{options.revision});
  cell.config = new_config(options.cluster, info);
  const uint64_t wait_ms = wait_ms_of(options, source);
  cell.wait_ms = wait_ms;
  cell.note = "restored from a backup of revision " + std::to_string(info.meta.revision.value) +
              ": a new cell, all leases ended";
  const bool is_one = cell.config.members.size() == 1;
  if (!is_one && mkdir(options.data_dir.c_str(), 0700) != 0 && errno != EEXIST) {
    fail_on_file(options.data_dir, "can't create the directory");
  }
  for (const base::Member& member : cell.config.members) {
    const std::string dir =
        is_one ? options.data_dir : options.data_dir + "/" + std::to_string(member.id.value);
    with_store([&] { restore_into(source.file, dir, member.id, cell); });
    if (context.globals.json) {
      context.out.line(restored_to_json(member.id.value, dir, cell));
    } else {
      context.out.line(printable("node " + std::to_string(member.id.value) + " (" + member.address +
                                 "): " + dir));
    }
  }
  if (!context.globals.quiet) tell_rules(context, info);
  if (!context.globals.json && !context.globals.quiet) {
    note(context,
         "all leases were closed, and revisions continue from " +
             std::to_string(cell.revision.value) +
             ". Move each directory to its node's --data-dir, as the user that "
             "runs holdfastd, and start every node with --cluster " +
             options.cluster + ". " + wait_text(wait_ms) +
             ". A holdfastd older than this lockctl may reject the directories (feature level " +
             std::to_string(cell.config.level.value) + ")");
  }
  return kExitDone;
}

void add_restore(Verbs& verbs, CLI::App* group) {
  auto options = std::make_shared<RestoreOptions>();
  CLI::App* app = verbs.add_under(
      group, "restore", "Restore a backup, as a new cell",
      "Works offline. First stop all nodes of the old cell permanently. Creates the data\n"
      "directories of a new cell: DIR for a single node, or DIR/ID for each of several. All\n"
      "leases are closed, and revisions skip ahead so that no token is issued twice.\n"
      "Old holders may still be working, so the new cell grants no lock, and attaches no\n"
      "key to a lease, until --longest-ttl has passed since it first started.\n"
      "\nExample:\n"
      "  lockctl snapshot restore cell.hf --data-dir new --longest-ttl 1m \\\n"
      "    --cluster 1=lock1:7420,2=lock2:7420,3=lock3:7420");
  add_text(app, "FILE", options->path, kSourceHelp).required();
  add_text(app, "--data-dir", options->data_dir,
           "The directory to restore into; must be new or empty")
      .type_name("DIR")
      .required();
  add_text(app, "--cluster", options->cluster,
           "The new cell's 1, 3 or 5 nodes, as in holdfastd --cluster (default 1=127.0.0.1:7420)")
      .type_name("ID=HOST:PORT,...");
  add_duration(
      app, "--longest-ttl", options->longest_ttl,
      "The longest TTL plus lock-delay in use; 0s if you have waited that long. Required for a "
      "backup file. For a data directory, the default is the longest in it, and at least 10s");
  add_count(app, "--revision", options->revision, 1, uint64_t{1} << 62,
            "Make the new cell's revisions and tokens greater than this number")
      .type_name("N");
  verbs.on(app, [options](Context& context) { return restore(context, *options); });
}

}  // namespace

void add_snapshot(Verbs& verbs) {
  CLI::App* group = verbs.add_group("snapshot", "Back up a cell, and restore a backup",
                                    "Example:\n  lockctl snapshot save cell.hf");
  add_save(verbs, group);
  add_inspect(verbs, group);
  add_restore(verbs, group);
}

}  // namespace holdfast::cli

#include "bindings/cli/backup/restore_target.h"

#include <filesystem>
#include <memory>

#include "bindings/cli/backup/scratch.h"
#include "bindings/cli/exit_codes.h"

namespace holdfast::cli {

std::string check_restore_target(const std::string& dir) {
  namespace fs = std::filesystem;
  const auto refuse = [&dir](const std::string& what) {
    throw Failure(
        kExitConfig, "invalidArgument",
        dir + ": exists already, and " + what + "; restore into an empty or new directory");
  };
  std::error_code error;
  if (!fs::exists(fs::symlink_status(dir, error))) {
    fs::path above = fs::absolute(dir);
    while (above.has_relative_path() && !fs::exists(above, error)) above = above.parent_path();
    return above;
  }
  if (!fs::is_directory(dir, error)) refuse("is not a directory");
  store::FileSystem& files = store::FileSystem::real();
  if (files.is_held(dir)) refuse("a node is running in it");
  for (const std::string& name : files.list(dir)) {
    // A daemon that refused to start leaves the file `lock` behind.
    if (name != "lost+found" && name != "lock") refuse("has " + name + " in it");
  }
  return dir;
}

void restore_into(const std::string& backup, const std::string& dir, base::NodeId self,
                  const store::NewCell& cell) {
  store::FileSystem& files = store::FileSystem::real();
  if (!files.exists(dir)) return store::restore_backup(backup, dir, self, cell);
  const std::unique_ptr<store::DirectoryHold> hold = files.hold(dir);
  if (files.exists(dir + "/log.db")) {
    throw Failure(kExitConfig, "invalidArgument",
                  dir + ": a node was started in this directory during the restore");
  }
  Scratch scratch(dir);
  const std::string made = scratch.dir() + "/node";
  store::restore_backup(backup, made, self, cell);
  const auto move = [&](const std::string& name) {
    files.rename(made + "/" + name, dir + "/" + name);
    store::give_to_directory_owner(dir + "/" + name);
  };
  // Move log.db last. If the restore is interrupted, the directory then has a state file but no
  // log, and a node refuses to start in it.
  for (const std::string& name : files.list(made)) {
    if (name != "log.db" && name != "lock") move(name);
  }
  files.sync_directory(dir);
  move("log.db");
  files.sync_directory(dir);
}

}  // namespace holdfast::cli

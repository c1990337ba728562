#include "lockcore/store/put_aside.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <memory>
#include <optional>
#include <vector>

#include "lockcore/store/store_error.h"

namespace holdfast::store {
namespace {

constexpr const char* kNote = "gave-way";
constexpr const char* kLog = "log.db";

// The contents of `gave-way`, such as "revision 57\nfolder gave-way-00c0ffee\n".
struct Note {
  base::Revision given_out;
  std::string folder;
};

// Whether the file belongs to one of the databases, or has a similar name.
bool is_of_cell(const std::string& name) {
  return !name.contains('/') &&
         (name.starts_with("log.") || name.starts_with("state.") || name.starts_with("state-"));
}

std::vector<std::string> files_of_cell(const std::string& dir, FileSystem& files) {
  std::vector<std::string> names = files.list(dir);
  std::erase_if(names, [](const std::string& name) { return !is_of_cell(name); });
  return names;
}

// In some FileSystem implementations, a directory exists only as a prefix of file names.
bool has_folder(const std::string& dir, const std::string& folder, FileSystem& files) {
  return std::ranges::any_of(files.list(dir), [&](const std::string& name) {
    return name == folder || name.starts_with(folder + "/");
  });
}

// Writes the file atomically and durably.
void write_file(const std::string& dir, const std::string& name, const std::string& text,
                FileSystem& files) {
  const std::string path = dir + "/" + name, draft = path + ".new";
  files.remove(draft);
  const std::unique_ptr<File> file = files.create(draft);
  file->write(0, text);
  file->sync();
  files.rename(draft, path);
  files.sync_directory(dir);
}

std::optional<Note> read_note(const std::string& dir, FileSystem& files) {
  const std::string path = dir + "/" + kNote;
  const std::unique_ptr<File> file = files.open(path);
  if (!file) return std::nullopt;
  std::string text(std::min<uint64_t>(file->size(), 1024), '\0');
  text.resize(file->read_all(0, text.data(), text.size()));
  constexpr std::string_view kRevision = "revision ", kFolder = "\nfolder ";
  const size_t folder = text.find(kFolder);
  Note note;
  const char* begin = text.data() + kRevision.size();
  if (text.starts_with(kRevision) && folder != std::string::npos && text.ends_with('\n')) {
    const char* end = text.data() + folder;
    const auto read = std::from_chars(begin, end, note.given_out.value);
    note.folder = text.substr(folder + kFolder.size());
    note.folder.pop_back();
    const bool is_name = !note.folder.empty() && !note.folder.contains('/');
    if (read.ec == std::errc() && read.ptr == end && is_name) return note;
  }
  throw StoreError(
      StoreError::Kind::kDamaged,
      path +
          ": is damaged. It records the highest token that this node's former single-node cell "
          "issued. If no resource remembers that cell's tokens, remove it and start again");
}

// Moves the state files first, because no build serves from a directory without them. Moves log.db
// last, so that its presence in `folder` shows that the move is complete.
void move_files(const std::string& dir, const std::string& folder, FileSystem& files) {
  const std::string to = dir + "/" + folder;
  files.hold(to);  // creates the subdirectory
  std::vector<std::string> names = files_of_cell(dir, files);
  std::ranges::sort(names, std::greater());
  for (const std::string& name : names) {
    if (name == kLog) continue;
    files.rename(dir + "/" + name, to + "/" + name);
    files.sync_directory(to);
    files.sync_directory(dir);
  }
  if (files.exists(dir + "/" + kLog)) files.rename(dir + "/" + kLog, to + "/" + kLog);
  files.sync_directory(to);
  files.sync_directory(dir);
}

}  // namespace

std::string put_aside(const std::string& dir, base::CellId cell, base::Revision given_out,
                      FileSystem& files) {
  const std::unique_ptr<DirectoryHold> hold = files.hold(dir);
  char id[17];
  std::snprintf(id, sizeof id, "%016llx", static_cast<unsigned long long>(cell.value));
  std::string folder = std::string(kNote) + "-" + id;
  // The same cell may have been archived before, and then moved back.
  for (int n = 2; files.exists(dir + "/" + folder + "/" + kLog); ++n) {
    folder = std::string(kNote) + "-" + id + "-" + std::to_string(n);
  }
  const std::string revision = std::to_string(given_out.value);
  write_file(dir, kNote, "revision " + revision + "\nfolder " + folder + "\n", files);
  move_files(dir, folder, files);
  return folder;
}

base::Revision finish_putting_aside(const std::string& dir, FileSystem& files) {
  if (!files.exists(dir + "/" + kNote)) return {};
  const std::unique_ptr<DirectoryHold> hold = files.hold(dir);
  const std::optional<Note> note = read_note(dir, files);
  if (!note) return {};
  const std::string folder = dir + "/" + note->folder;
  // Resume the move only if it had begun. If no file was moved, an older build may have served from
  // the files since then, and issued revisions above the one in the note.
  const bool has_begun =
      has_folder(dir, note->folder, files) && !files_of_cell(folder, files).empty();
  if (has_begun && !files.exists(folder + "/" + kLog)) move_files(dir, note->folder, files);
  return note->given_out;
}

}  // namespace holdfast::store

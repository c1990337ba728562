// FileFence: the marks of a file beside it and on it, and the locks under which they are used.
//
// Marks are lines of text, "exclusive 42 billing/ledger", the same in both places, and the greater
// one counts. The sidecar belongs to the name, so it stays when an editor or logrotate puts another
// file there. The attribute belongs to the inode, so all names of the file see it.
//
// An admission locks the file and then the sidecar. Older versions lock only the file. The lock of
// the sidecar still holds when the admitted writer renames a new file into place. Both are locks of
// inodes, so a process that got one checks that the name still leads to that inode.
#include <fcntl.h>
#include <holdfast/fence.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "bindings/cpp/src/fence/file_locks.h"

namespace holdfast {
namespace {

constexpr const char* kAttribute = "user.holdfast.fence";
constexpr const char* kAccessList = "system.posix_acl_access";
constexpr size_t kMostMarkBytes = 1 << 20;       // of a sidecar
constexpr size_t kMostAttributeBytes = 1 << 16;  // what Linux takes
constexpr int kMostLinks = 40;                   // what Linux follows

using client::FileLocks;
using MarkTable = std::map<std::string, FenceMarks, std::less<>>;

[[noreturn]] void fail(const char* what, const std::string& file) {
  const int number = errno;
  const Code code =
      number == EACCES || number == EPERM || number == EROFS      ? Code::permission_denied
      : number == ENOENT || number == ENOTDIR || number == EISDIR ? Code::invalid_argument
      : number == ENOSPC || number == EDQUOT || number == EMFILE  ? Code::resource_exhausted
                                                                  : Code::internal;
  throw Error(code, std::string("cannot ") + what + " '" + file + "': " + strerror(number));
}

// The last call failed because this user can't have a file of that name, now or later.
bool not_allowed() {
  return errno == EACCES || errno == EPERM || errno == EROFS || errno == ENAMETOOLONG ||
         errno == EBUSY;
}

class OpenFile {
 public:
  explicit OpenFile(int fd) : fd_(fd) {}
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;
  ~OpenFile() {
    if (fd_ >= 0) close(fd_);
  }
  int get() const { return fd_; }

 private:
  int fd_;
};

// -- marks as text --------------------------------------------------------------------------------

std::string text_of(const MarkTable& table) {
  std::string text;
  for (const auto& [lock, marks] : table) {
    for (size_t mode = 0; mode < marks.size(); ++mode) {
      if (marks[mode] == 0) continue;
      text += mode_name(static_cast<Mode>(mode));
      text += " " + std::to_string(marks[mode]) + " " + lock + "\n";
    }
  }
  return text;
}

// Of one line, without its end; false: it isn't one of ours.
bool add_line(MarkTable& table, std::string_view line) {
  const size_t space = line.find(' ');
  if (space == line.npos) return false;
  const std::optional<Mode> mode = mode_named(line.substr(0, space));
  uint64_t token = 0;
  const char* const end = line.data() + line.size();
  const auto number = std::from_chars(line.data() + space + 1, end, token);
  if (!mode || number.ec != std::errc{} || number.ptr == end || *number.ptr != ' ') return false;
  uint64_t& mark = table[std::string(number.ptr + 1, end)][static_cast<size_t>(*mode)];
  mark = std::max(mark, token);
  return true;
}

void add_text(MarkTable& table, std::string_view text, const std::string& where) {
  while (!text.empty()) {
    const size_t end = text.find('\n');
    if (end == text.npos || !add_line(table, text.substr(0, end))) {
      // A mark that can't be read may have been the highest: nobody passes.
      throw Error(Code::internal,
                  where + " is damaged: '" + std::string(text.substr(0, end)) +
                      "' is not a fence record such as 'exclusive 42 billing/ledger'");
    }
    text.remove_prefix(end + 1);
  }
}

// -- files ----------------------------------------------------------------------------------------

std::string read_all(int fd, const std::string& file) {
  std::string text;
  char buffer[4096];
  for (;;) {
    const ssize_t got = read(fd, buffer, sizeof buffer);
    if (got == 0) return text;
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) fail("read", file);
    text.append(buffer, static_cast<size_t>(got));
    if (text.size() > kMostMarkBytes) {
      throw Error(Code::resource_exhausted, "'" + file + "' has more than 1 MiB of fence records");
    }
  }
}

void write_all(int fd, std::string_view bytes, const std::string& file) {
  while (!bytes.empty()) {
    const ssize_t wrote = write(fd, bytes.data(), bytes.size());
    if (wrote < 0 && errno == EINTR) continue;
    if (wrote < 0) fail("write", file);
    bytes.remove_prefix(static_cast<size_t>(wrote));
  }
}

void sync(int fd, const std::string& file) {
  if (fsync(fd) != 0) fail("sync", file);
}

// A name is durable once its directory is. `fd` is of any file on the same file system.
void sync_name(int fd, const std::string& file) {
  const std::string directory = file.substr(0, file.rfind('/') + 1);
  const OpenFile opened(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (opened.get() >= 0) return sync(opened.get(), directory);
  // Some directories may be written and not read.
  if (errno != EACCES || syncfs(fd) != 0) fail("sync", directory);
}

struct stat look_at(int fd, const std::string& file) {
  struct stat known {};
  if (fstat(fd, &known) != 0) fail("stat", file);
  return known;
}

bool is_still(int fd, const std::string& file) {
  const struct stat mine = look_at(fd, file);
  struct stat named {};
  if (stat(file.c_str(), &named) != 0) {
    if (errno == ENOENT) return false;
    fail("stat", file);
  }
  return mine.st_dev == named.st_dev && mine.st_ino == named.st_ino;
}

void wait_for_flock(int fd, const std::string& file) {
  while (flock(fd, LOCK_EX) != 0) {
    if (errno != EINTR) fail("lock", file);
  }
}

// nullopt: errno says why not.
std::optional<std::string> get_attribute(int fd, const char* name) {
  std::string value(kMostAttributeBytes, '\0');
  const ssize_t got = fgetxattr(fd, name, value.data(), value.size());
  if (got < 0) return std::nullopt;
  value.resize(static_cast<size_t>(got));
  return value;
}

void copy_attribute(int from, int to, const char* name) {
  if (const auto value = get_attribute(from, name)) {
    fsetxattr(to, name, value->data(), value->size(), 0);
  }
}

// Those of users and the security label, as far as the caller may set them. Others, such as
// capabilities and checksums, are true only of the old contents.
void copy_attributes(int from, int to) {
  std::string names(kMostAttributeBytes, '\0');
  const ssize_t size = flistxattr(from, names.data(), names.size());
  for (ssize_t at = 0; at < size;) {
    const std::string name = names.c_str() + at;
    if ((name.starts_with("user.") && name != kAttribute) || name == "security.selinux") {
      copy_attribute(from, to, name.c_str());
    }
    at += static_cast<ssize_t>(name.size()) + 1;
  }
}

enum class Copy { file, sidecar };

// Gives `to` the owner, group, access list and mode of `from`. Only root can give a file away: any
// other user keeps it, and passes on the group if the user is a member.
void copy_access(int from, int to, const std::string& name, Copy what) {
  const struct stat old = look_at(from, name);
  mode_t mode = old.st_mode & (what == Copy::file ? 07777 : 0666);
  if (fchown(to, old.st_uid, old.st_gid) != 0) {
    std::ignore = fchown(to, static_cast<uid_t>(-1), old.st_gid);
    mode &= 0777;                             // set-user-ID would now mean another user
    if (what == Copy::sidecar) mode |= 0444;  // the file's owner must be able to read the marks
  }
  fremovexattr(to, kAccessList);  // the directory's default
  copy_attribute(from, to, kAccessList);
  // File systems without modes, such as FAT, refuse.
  if (fchmod(to, mode) != 0 && errno != EPERM && errno != ENOTSUP) fail("set the mode of", name);
}

// A new file beside `file`. It is removed again unless it takes the place of another one.
class Replacement {
 public:
  // The descriptor joins this group of FileLocks. If fd() is negative, errno says why.
  Replacement(int group, const std::string& file)
      : name_(file + ".XXXXXX"),
        fd_(FileLocks::open_in(group, [&] { return mkostemp(name_.data(), O_CLOEXEC); })) {}
  Replacement(const Replacement&) = delete;
  Replacement& operator=(const Replacement&) = delete;
  ~Replacement() {
    if (fd_ >= 0 && !placed_) unlink(name_.c_str());
  }
  int fd() const { return fd_; }
  const std::string& name() const { return name_; }
  // false: errno says why not.
  bool place(const std::string& file) {
    placed_ = rename(name_.c_str(), file.c_str()) == 0;
    if (placed_) sync_name(fd_, file);
    return placed_;
  }

 private:
  std::string name_;
  int fd_;
  bool placed_ = false;
};

// -- a file and its marks -------------------------------------------------------------------------

struct FenceRequest {
  std::string_view lock;
  uint64_t token;
  Mode mode;

  void apply(MarkTable& table) const { admit_token(table[std::string(lock)], lock, token, mode); }
  // Before any file is made.
  void check() const {
    if (lock.empty() || lock.find('\n') != lock.npos) {
      throw Error(Code::invalid_argument, "a lock name must not be empty or contain a newline");
    }
    MarkTable none;
    apply(none);
  }
};

// A file and its sidecar, locked until their group of FileLocks is closed.
class MarkedFile {
 public:
  // Waits for the locks and raises the marks in memory, or throws `fenced`.
  MarkedFile(int group, const std::string& file, FileFence::Marks where,
             const FenceRequest& request)
      : group_(group), file_(file), sidecar_(file + ".fence"), where_(where) {
    while (!lock_both(request)) FileLocks::close_in(group_);
    load_attribute();
    load_sidecar();
    try {
      request.apply(table_);
    } catch (const Error&) {
      take_over_attribute();
      throw;
    }
  }

  int fd() const { return fd_; }

  // Makes the marks durable. `fd` is the file's, or that of the file which is about to replace it.
  void store(int fd) {
    const std::string text = text_of(table_);
    if (text.size() > kMostMarkBytes) {
      throw Error(Code::resource_exhausted,
                  "'" + file_ + "' would have more than 1 MiB of fence records");
    }
    const bool beside = where_ != FileFence::Marks::attribute && store_sidecar(text);
    const bool on_file = where_ != FileFence::Marks::sidecar && store_attribute(fd, text, beside);
    if (beside || on_file) return;
    if (where_ != FileFence::Marks::attribute) {
      errno = sidecar_error_;
      fail("write", sidecar_);
    }
    if (errno != ENOTSUP && errno != E2BIG && errno != ERANGE && errno != ENOSPC) {
      fail("mark", file_);
    }
    throw Error(Code::unsupported,
                "the file system of '" + file_ +
                    "' can't fit the fence records in an extended attribute: store "
                    "them in a sidecar file");
  }

 private:
  int open_own(const std::string& name, int flags, mode_t mode = 0) const {
    return FileLocks::open_in(group_, [&] { return open(name.c_str(), flags | O_CLOEXEC, mode); });
  }

  // false: the file was replaced meanwhile.
  bool lock_both(const FenceRequest& request) {
    fd_ = open_own(file_, O_RDWR);
    if (fd_ < 0 && errno == ENOENT) {
      // A former holder must not bring back a file that was removed.
      lock_sidecar(false);
      load_sidecar();
      MarkTable seen = std::exchange(table_, {});
      request.apply(seen);
      FileLocks::close_in(group_);
      fd_ = open_own(file_, O_RDWR | O_CREAT, 0666);
    }
    if (fd_ < 0) fail("open", file_);
    wait_for_flock(fd_, file_);
    if (!is_still(fd_, file_)) return false;
    lock_sidecar(where_ != FileFence::Marks::attribute);
    return is_still(fd_, file_);
  }

  void lock_sidecar(bool create) {
    while ((sidecar_fd_ = open_sidecar(create)) >= 0) {
      wait_for_flock(sidecar_fd_, sidecar_);
      if (is_still(sidecar_fd_, sidecar_)) return;
      FileLocks::close_in(group_, sidecar_fd_);
    }
  }

  // -1: there is none. It follows no link, since root may write it in another user's directory.
  int open_sidecar(bool create) {
    for (;;) {
      int fd = open_own(sidecar_, O_RDWR | O_NOFOLLOW);
      sidecar_error_ = fd < 0 ? errno : 0;
      if (fd < 0 && not_allowed()) fd = open_own(sidecar_, O_RDONLY | O_NOFOLLOW);
      if (fd >= 0) return fd;
      if (errno != ENOENT && errno != ENAMETOOLONG) fail("open", sidecar_);
      if (!create) return -1;
      fd = open_own(sidecar_, O_RDWR | O_CREAT | O_EXCL, 0600);
      sidecar_error_ = fd < 0 ? errno : 0;
      if (fd >= 0) copy_access(fd_, fd, sidecar_, Copy::sidecar);
      if (fd >= 0 || not_allowed()) return fd;
      if (errno != EEXIST) fail("create", sidecar_);
    }
  }

  void load_attribute() {
    const auto text = get_attribute(fd_, kAttribute);
    if (!text && errno != ENODATA && errno != ENOTSUP) fail("read the fence records of", file_);
    in_attribute_ = text.value_or("");
    add_text(table_, in_attribute_, "the attribute user.holdfast.fence of '" + file_ + "'");
  }

  void load_sidecar() {
    in_sidecar_ = sidecar_fd_ < 0 ? "" : read_all(sidecar_fd_, sidecar_);
    add_text(table_, in_sidecar_, "'" + sidecar_ + "'");
  }

  // After a refusal: the marks that refused must outlive the file too.
  void take_over_attribute() {
    try {
      if (where_ != FileFence::Marks::attribute) store_sidecar(text_of(table_));
    } catch (const Error&) {
      // The caller needs to hear of the refusal. The next admission tries again.
    }
  }

  // false: errno says why not.
  bool store_attribute(int fd, const std::string& text, bool beside) {
    if (fd == fd_ && text == in_attribute_) return true;
    if (fsetxattr(fd, kAttribute, text.data(), text.size(), 0) != 0) return false;
    sync(fd, file_);
    if (!beside) sync_name(fd, file_);  // the file may be new
    return true;
  }

  // false: sidecar_error_ says why not.
  bool store_sidecar(const std::string& text) {
    if (sidecar_fd_ < 0) return false;
    if (text == in_sidecar_ || replace_sidecar(text)) return true;
    if (sidecar_error_ != 0) return false;
    // This user may write the sidecar, and not its directory.
    if (lseek(sidecar_fd_, 0, SEEK_SET) != 0) fail("write", sidecar_);
    write_all(sidecar_fd_, text, sidecar_);
    if (ftruncate(sidecar_fd_, static_cast<off_t>(text.size())) != 0) fail("write", sidecar_);
    sync(sidecar_fd_, sidecar_);
    return true;
  }

  // false: the directory doesn't allow it.
  bool replace_sidecar(const std::string& text) const {
    Replacement fresh(group_, file_);
    if (fresh.fd() >= 0) {
      wait_for_flock(fresh.fd(), fresh.name());
      write_all(fresh.fd(), text, fresh.name());
      copy_access(fd_, fresh.fd(), fresh.name(), Copy::sidecar);
      sync(fresh.fd(), fresh.name());
      if (fresh.place(sidecar_)) return true;
    }
    if (!not_allowed()) fail("replace", sidecar_);
    return false;
  }

  const int group_;
  const std::string file_, sidecar_;
  const FileFence::Marks where_;
  int fd_ = -1;
  int sidecar_fd_ = -1;    // -1: there is no sidecar
  int sidecar_error_ = 0;  // why the sidecar could not be opened for writing
  MarkTable table_;
  std::string in_attribute_, in_sidecar_;  // as they were read
};

// The file that a path leads to, also after a chdir(), and also if it isn't there yet.
std::string resolved(const std::string& file) {
  namespace fs = std::filesystem;
  try {
    fs::path path = fs::weakly_canonical(fs::absolute(file));
    // A link is left over if its target is missing.
    for (int links = 0; links < kMostLinks && fs::is_symlink(path); ++links) {
      path = fs::weakly_canonical(path.parent_path() / fs::read_symlink(path));
    }
    return path.string();
  } catch (const fs::filesystem_error& error) {
    errno = error.code().value();
    fail("resolve", file);
  }
}

}  // namespace

FileFence::FileFence(const std::string& file, Marks marks) : marks_(marks) {
  if (file.empty()) throw Error(Code::invalid_argument, "a file fence needs the path of a file");
  file_ = resolved(file);
}

FileFence::Admitted::Admitted(Admitted&& other) noexcept
    : group_(std::exchange(other.group_, -1)) {}
FileFence::Admitted& FileFence::Admitted::operator=(Admitted&& other) noexcept {
  const Admitted ended(std::exchange(group_, std::exchange(other.group_, -1)));
  return *this;
}
FileFence::Admitted::~Admitted() {
  if (group_ >= 0) FileLocks::close_in(group_);
}

FileFence::Admitted FileFence::admit(std::string_view lock, uint64_t token, Mode mode) const {
  const FenceRequest request{lock, token, mode};
  request.check();
  Admitted admitted(FileLocks::new_group());
  MarkedFile marked(admitted.group_, file_, marks_, request);
  marked.store(marked.fd());
  return admitted;
}

void FileFence::replace(std::string_view lock, uint64_t token, std::string_view bytes,
                        Mode mode) const {
  const FenceRequest request{lock, token, mode};
  request.check();
  const Admitted admitted(FileLocks::new_group()), of_fresh(FileLocks::new_group());
  Replacement fresh(of_fresh.group_, file_);
  if (fresh.fd() < 0) fail("create a file beside", file_);
  write_all(fresh.fd(), bytes, fresh.name());
  sync(fresh.fd(), fresh.name());
  MarkedFile marked(admitted.group_, file_, marks_, request);
  marked.store(fresh.fd());
  copy_attributes(marked.fd(), fresh.fd());
  copy_access(marked.fd(), fresh.fd(), fresh.name(), Copy::file);
  sync(fresh.fd(), fresh.name());
  if (!fresh.place(file_)) fail("rename a new file to", file_);
}

}  // namespace holdfast

// Fences: the rule, and that marks on files and in databases hold it over processes and crashes.
#include <doctest/doctest.h>
#include <fcntl.h>
#include <holdfast/holdfast.h>
#include <holdfast/sqlite_fence.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>

using holdfast::Code;
using holdfast::FileFence;
using holdfast::Mode;

namespace {

// What kept `action` from being done.
template <class Action>
std::optional<Code> refusal(Action action) {
  try {
    action();
    return std::nullopt;
  } catch (const holdfast::Error& error) {
    return error.code();
  }
}

class Directory {
 public:
  Directory() {
    std::string name = (std::filesystem::temp_directory_path() / "hf-fence-XXXXXX").string();
    REQUIRE(mkdtemp(name.data()) != nullptr);
    path_ = name;
  }
  ~Directory() { std::filesystem::remove_all(path_); }
  std::string file(const char* name = "data") const { return (path_ / name).string(); }
  size_t files() const {
    return static_cast<size_t>(std::distance(std::filesystem::directory_iterator(path_), {}));
  }

 private:
  std::filesystem::path path_;
};

std::string contents(const std::string& file) {
  std::ostringstream out;
  out << std::ifstream(file).rdbuf();
  return out.str();
}

bool has_attribute(const std::string& file) {
  return getxattr(file.c_str(), "user.holdfast.fence", nullptr, 0) > 0;
}

// One whose attributes work; the other place of marks is there everywhere.
bool attributes_work() {
  const Directory directory;
  std::ofstream(directory.file()) << "x";
  return setxattr(directory.file().c_str(), "user.holdfast.probe", "1", 1, 0) == 0;
}

bool is_locked(const std::string& file) {
  const int fd = open(file.c_str(), O_RDONLY | O_CLOEXEC);
  const bool locked = flock(fd, LOCK_EX | LOCK_NB) != 0;
  close(fd);
  return locked;
}

template <class Token>
constexpr bool kSomeFenceTakes = requires(holdfast::Fence fence, Token token) {
  fence.admit("a", token);
}
|| requires(holdfast::SqliteFence fence, Token token) {
  fence.admit("a", token);
}
|| requires(FileFence fence, Token token) {
  fence.admit("a", token);
}
|| requires(FileFence fence, Token token) {
  fence.replace("a", token, "");
}
|| requires(holdfast::FenceMarks marks, Token token) {
  holdfast::admit_token(marks, "a", token);
};
// A double rounds tokens above 2^53.
static_assert(kSomeFenceTakes<int> && !kSomeFenceTakes<double> && !kSomeFenceTakes<float>);

struct Connection {
  explicit Connection(const std::string& file) { REQUIRE(sqlite3_open(file.c_str(), &raw) == 0); }
  ~Connection() { sqlite3_close(raw); }
  void run(const char* sql) { REQUIRE(sqlite3_exec(raw, sql, nullptr, nullptr, nullptr) == 0); }
  sqlite3* raw = nullptr;
};

}  // namespace

TEST_CASE("fence: an older token is refused if a newer one came in a conflicting mode") {
  holdfast::FenceMarks marks{};
  const auto admit = [&](uint64_t token, Mode mode) {
    return refusal([&] { holdfast::admit_token(marks, "a", token, mode); });
  };
  CHECK_FALSE(admit(7, Mode::shared));
  CHECK_FALSE(admit(5, Mode::shared));  // shared holders pass in any order
  CHECK(admit(6, Mode::exclusive) == Code::fenced);
  CHECK_FALSE(admit(8, Mode::exclusive));
  CHECK(admit(7, Mode::shared) == Code::fenced);
  CHECK_FALSE(admit(8, Mode::exclusive));  // the holder writes again
  CHECK_FALSE(admit(3, Mode::null));
  CHECK(admit(0, Mode::exclusive) == Code::invalid_argument);
  CHECK(admit(uint64_t{1} << 63, Mode::exclusive) == Code::invalid_argument);
  CHECK(admit(9, static_cast<Mode>(6)) == Code::invalid_argument);
  // A refusal leaves no mark.
  CHECK(marks == holdfast::FenceMarks{3, 0, 0, 7, 0, 8});
}

TEST_CASE("fence: a file's marks outlive the process, wherever they are kept") {
  for (const auto where : {FileFence::Marks::automatic, FileFence::Marks::sidecar}) {
    const Directory directory;
    std::ofstream(directory.file()) << "old";
    std::ignore = FileFence(directory.file(), where).admit("a", 9);
    CHECK(contents(directory.file()) == "old");
    const FileFence again(directory.file(), where);
    CHECK(refusal([&] { std::ignore = again.admit("a", 8); }) == Code::fenced);
    CHECK_FALSE(refusal([&] { std::ignore = again.admit("a", 9); }));
    CHECK_FALSE(refusal([&] { std::ignore = again.admit("b", 1); }));
    // Whoever asks for the other place is told the same.
    const FileFence other(directory.file(), FileFence::Marks::sidecar);
    CHECK(refusal([&] { std::ignore = other.admit("a", 8); }) == Code::fenced);
  }
}

TEST_CASE("fence: marks are in the attribute alone on request, where there are attributes") {
  if (!attributes_work()) {
    MESSAGE("the file system of temporary files has no user attributes: only sidecars are tested");
    return;
  }
  const Directory directory;
  const FileFence fence(directory.file(), FileFence::Marks::attribute);
  std::ignore = fence.admit("a", 9);
  CHECK(has_attribute(directory.file()));
  CHECK(directory.files() == 1);
  fence.replace("a", 10, "new");
  CHECK(has_attribute(directory.file()));
  CHECK(directory.files() == 1);
  CHECK(refusal([&] { std::ignore = FileFence(directory.file()).admit("a", 9); }) == Code::fenced);
}

TEST_CASE("fence: a file is replaced as a whole by the newest holder only, and keeps its mode") {
  for (const auto where : {FileFence::Marks::automatic, FileFence::Marks::sidecar}) {
    const Directory directory;
    std::ofstream(directory.file()) << "old";
    REQUIRE(chmod(directory.file().c_str(), 0640) == 0);
    const FileFence fence(directory.file(), where);
    fence.replace("a", 9, "new");
    CHECK(contents(directory.file()) == "new");
    CHECK(refusal([&] { fence.replace("a", 8, "late"); }) == Code::fenced);
    CHECK(contents(directory.file()) == "new");
    fence.replace("a", 9, "newer");
    CHECK(contents(directory.file()) == "newer");
    struct stat known {};
    REQUIRE(stat(directory.file().c_str(), &known) == 0);
    CHECK((known.st_mode & 07777) == 0640);
    CHECK(directory.files() <= 2);  // it and its marks: nothing is left over
  }
}

TEST_CASE("fence: who is admitted is alone until its write is done") {
  const Directory directory;
  const FileFence fence(directory.file());
  std::atomic<bool> written{false};
  std::thread newer;
  {
    const auto admitted = fence.admit("a", 5);
    newer = std::thread([&] {
      const auto next = FileFence(directory.file()).admit("a", 6);
      CHECK(written);  // else a former holder's write would land after a newer one's
    });
    std::ofstream(directory.file()) << "five";
    written = true;
  }
  newer.join();
  CHECK(refusal([&] { std::ignore = fence.admit("a", 5); }) == Code::fenced);
}

TEST_CASE("fence: who waits for a file that is replaced meanwhile sees the new one's marks") {
  for (int round = 0; round < 50; ++round) {
    const Directory directory;
    const FileFence fence(directory.file());
    std::ignore = fence.admit("a", 1);
    std::thread newer([&] { fence.replace("a", 7, "seven"); });
    const auto older = refusal([&] { fence.replace("a", 6, "six"); });
    newer.join();
    CHECK((!older || older == Code::fenced));
    CHECK(contents(directory.file()) == "seven");
    CHECK(refusal([&] { std::ignore = fence.admit("a", 6); }) == Code::fenced);
  }
}

TEST_CASE("fence: marks that can't be read let nobody pass") {
  const Directory directory;
  const FileFence fence(directory.file(), FileFence::Marks::sidecar);
  std::ignore = fence.admit("a", 9);
  for (const char* damage : {"exclusive 9 a", "exclusive x a\n", "sideways 9 a\n", "\n", "9\n"}) {
    std::ofstream(directory.file("data.fence")) << damage;
    CHECK(refusal([&] { std::ignore = fence.admit("a", 10); }) == Code::internal);
    CHECK(contents(directory.file("data.fence")) == damage);
  }
}

TEST_CASE("fence: what a file fence can't use is refused with the reason") {
  const Directory directory;
  CHECK(refusal([&] { FileFence(""); }) == Code::invalid_argument);
  const FileFence nowhere(directory.file("no/such"));
  CHECK(refusal([&] { std::ignore = nowhere.admit("a", 1); }) == Code::invalid_argument);
  const FileFence fence(directory.file());
  CHECK(refusal([&] { std::ignore = fence.admit("a\nb", 1); }) == Code::invalid_argument);
  CHECK(refusal([&] { std::ignore = fence.admit("", 1); }) == Code::invalid_argument);
}

TEST_CASE("fence: a symbolic link's file is what is guarded") {
  const Directory directory;
  std::ofstream(directory.file()) << "old";
  REQUIRE(symlink("data", directory.file("link").c_str()) == 0);
  FileFence(directory.file("link")).replace("a", 9, "new");
  CHECK(contents(directory.file()) == "new");
  CHECK(std::filesystem::is_symlink(directory.file("link")));
}

TEST_CASE("fence: a mark in a database goes with the transaction that it guards") {
  const Directory directory;
  Connection connection(directory.file("data.db"));
  holdfast::SqliteFence fence(connection.raw);
  CHECK(refusal([&] { fence.admit("a", 9); }) == Code::invalid_argument);  // no transaction
  connection.run("BEGIN IMMEDIATE");
  fence.admit("a", 9, Mode::shared);
  connection.run("ROLLBACK");
  connection.run("BEGIN IMMEDIATE");
  fence.admit("a", 8);
  connection.run("COMMIT");
  connection.run("BEGIN IMMEDIATE");
  CHECK(refusal([&] { fence.admit("a", 7); }) == Code::fenced);
  connection.run("ROLLBACK");
  Connection other(directory.file("data.db"));
  holdfast::SqliteFence again(other.raw);
  other.run("BEGIN");
  CHECK(refusal([&] { again.admit("a", 7, Mode::shared); }) == Code::fenced);
  CHECK_FALSE(refusal([&] { again.admit("a", 9, Mode::shared); }));
}

TEST_CASE("fence: a database that somebody else writes is unavailable, not passed") {
  const Directory directory;
  Connection one(directory.file("data.db")), two(directory.file("data.db"));
  holdfast::SqliteFence first(one.raw), second(two.raw);
  one.run("BEGIN IMMEDIATE");
  first.admit("a", 9);
  two.run("BEGIN");
  CHECK(refusal([&] { second.admit("a", 8); }) == Code::unavailable);
  two.run("ROLLBACK");
  one.run("COMMIT");
}

TEST_CASE("fence: the greater mark counts where a database has one mode under two names") {
  for (const char* rows : {"('a', 'shared', 40), ('a', 'protected-read', 50)",
                           "('a', 'shared', 50), ('a', 'protected-read', 40)"}) {
    Connection connection(":memory:");
    holdfast::SqliteFence fence(connection.raw);
    connection.run((std::string("BEGIN; INSERT INTO holdfast_fence VALUES ") + rows).c_str());
    CHECK(refusal([&] { fence.admit("a", 45); }) == Code::fenced);
    // Older programs read only the row "shared", so an admission brings that one up to date.
    fence.admit("a", 45, Mode::shared);
    connection.run("DELETE FROM holdfast_fence WHERE mode = 'protected-read'");
    CHECK(refusal([&] { fence.admit("a", 49); }) == Code::fenced);
  }
}

TEST_CASE("fence: a mark in a database that is no number lets nobody pass") {
  Connection connection(":memory:");
  holdfast::SqliteFence fence(connection.raw);
  connection.run("BEGIN; INSERT INTO holdfast_fence VALUES ('a', 'exclusive', x'09')");
  CHECK(refusal([&] { fence.admit("a", 5); }) == Code::internal);
}

TEST_CASE("fence: its table comes back after the transaction that made it was rolled back") {
  Connection connection(":memory:");
  connection.run("BEGIN");
  holdfast::SqliteFence fence(connection.raw);
  connection.run("ROLLBACK; BEGIN");
  fence.admit("a", 9);
  CHECK(refusal([&] { fence.admit("a", 8); }) == Code::fenced);
}

TEST_CASE("fence: a forked child neither ends its parent's admission nor closes its own files") {
  const Directory directory;
  std::optional admitted = FileFence(directory.file()).admit("a", 5);
  const pid_t child = fork();
  if (child == 0) {
    // These files get the numbers that the admission's files had.
    const int one = open("/dev/null", O_RDONLY), two = open("/dev/null", O_RDONLY);
    admitted.reset();
    _exit(fcntl(one, F_GETFD) < 0 || fcntl(two, F_GETFD) < 0);
  }
  int status = -1;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(status == 0);
  CHECK(is_locked(directory.file()));
  admitted.reset();
  CHECK_FALSE(is_locked(directory.file()));
}

TEST_CASE("fence: an admission ends when another one is assigned to it") {
  const Directory directory;
  auto first = FileFence(directory.file("one")).admit("a", 5);
  auto second = FileFence(directory.file("two")).admit("a", 5);
  first = std::move(second);
  CHECK_FALSE(is_locked(directory.file("one")));
  CHECK(is_locked(directory.file("two")));
}

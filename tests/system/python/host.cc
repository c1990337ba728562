// A program that uses the library where things go wrong: `host SCENE [ARGUMENT]`, for fork_test.py,
// host_test.py and slow_opens_test.py. It prints what it has seen.
#include <dlfcn.h>
#include <fcntl.h>
#include <holdfast/holdfast.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>

namespace {

using namespace std::chrono_literals;
using holdfast::Cell;

constexpr int kChildStatus = 7;

std::string outcome_of(const std::function<void()>& call) {
  try {
    call();
  } catch (const holdfast::Error& error) {
    return std::string(code_name(error.code())) + ": " + error.what();
  }
  return "ok";
}

// Sockets, epoll sets, eventfds and timers. A child keeps libuv's io_uring, which does no harm.
int loop_descriptors() {
  int count = 0;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
    std::error_code ignored;
    const std::string target = std::filesystem::read_symlink(entry, ignored);
    if (target == "anon_inode:[io_uring]") continue;
    count += target.starts_with("socket:") || target.starts_with("anon_inode:");
  }
  return count;
}

// The child connects anew, and ends while a thread of the parent waits in a watch.
int fork_and_end(const std::string& name, const std::string& ending) {
  const int own_descriptors = loop_descriptors();
  Cell cell = Cell::connect();
  auto grant = cell.open_session({.ttl = 60s}).lock(name).acquire();
  static holdfast::Watch watch = cell.watch(name + "/quiet");  // the child's exit() destroys it
  std::thread([] { watch.next(); }).detach();
  const holdfast::Agent agent = holdfast::Agent::this_thread();
  const pid_t child = fork();
  if (child == 0) {
    const bool is_clean = loop_descriptors() == own_descriptors && watch.closed() &&
                          holdfast::Agent::this_thread() != agent;
    watch.close();
    if (!is_clean) _exit(1);
    Cell::connect().open_session().lock(name + "/child").acquire()->release();
    if (ending == "exit") std::exit(kChildStatus);
    if (ending == "_exit") _exit(kChildStatus);
    return kChildStatus;
  }
  int status = 0;
  waitpid(child, &status, 0);
  const bool is_held = grant->held() && cell.verify(name, grant->token());
  std::printf("%d %s\n", WIFEXITED(status) ? WEXITSTATUS(status) : -1, is_held ? "held" : "lost");
  std::fflush(stdout);
  _exit(0);  // the thread still waits in the watch
}

void open_a_session() {
  Cell::connect({.request_timeout = 20s}).open_session();
}

// No loop has been made in this process before: libuv sets itself up with the first one.
int few_descriptors(int free) {
  const int lowest = open("/", O_PATH);
  close(lowest);
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  const rlimit tight{static_cast<rlim_t>(lowest + free), limit.rlim_max};
  setrlimit(RLIMIT_NOFILE, &tight);
  std::puts(outcome_of(open_a_session).c_str());
  setrlimit(RLIMIT_NOFILE, &limit);
  std::puts(outcome_of(open_a_session).c_str());
  return 0;
}

// As a daemon does it. The streams must still be closed while the session is open.
int closed_streams() {
  for (int fd = 0; fd <= STDERR_FILENO; ++fd) close(fd);
  const holdfast::Session session = Cell::connect().open_session();
  for (int fd = 0; fd <= STDERR_FILENO; ++fd) {
    if (fcntl(fd, F_GETFD) != -1) return 1;
  }
  return 0;
}

int own_name() {
  Cell cell = Cell::connect();
  const holdfast::Session session = cell.open_session();
  std::puts(cell.lease(session.lease()).owner.program.c_str());
  return 0;
}

std::optional<Cell> global_cell;
std::optional<holdfast::Session> global_session;
std::optional<holdfast::Grant> global_grant;

// The program uses OpenSSL itself, and leaves the rest to the destructors of its global objects.
int end_with_globals(const std::string& name) {
  using Init = int(uint64_t, const void*);
  reinterpret_cast<Init*>(dlsym(RTLD_DEFAULT, "OPENSSL_init_ssl"))(0, nullptr);
  global_cell = Cell::connect({.request_timeout = 20s});
  global_session = global_cell->open_session({.ttl = 1h});
  global_grant = global_session->lock(name).acquire();
  return 0;
}

// So the global grant is released on the cell's thread, whose own objects are destroyed by then.
int exit_in_a_callback(const std::string& name) {
  Cell cell = Cell::connect({.request_timeout = 20s});
  global_grant = cell.lock(name).acquire();
  cell.get_async(name, {}, [](auto, auto) { std::exit(0); });
  while (true) pause();
}

// exit() destroys no local object, so nothing closes the cell.
int give_up_and_exit(const std::string& name) {
  holdfast::Lock lock = Cell::connect().lock(name, {}, 60s);
  std::puts(outcome_of([&] { (void)lock.acquire(1s); }).c_str());
  std::fflush(stdout);
  std::getchar();  // the test says when
  std::exit(0);
}

// exit() calls both after the destructors of all libraries: the first before the library's own exit
// handler, and the second after it, as it does the handlers of a program that uses dlopen().
void (*late_at_exit)() = [] {};
void (*last_at_exit)() = [] {};
[[gnu::destructor]] void register_during_exit() {
  on_exit([](int, void*) { late_at_exit(); }, nullptr);
}
[[gnu::used, gnu::section(".preinit_array")]] void (*const kRegisterFirst)() = [] {
  on_exit([](int, void*) { last_at_exit(); }, nullptr);
};

// Only in that handler does it await a renewal, give its lock back, and connect anew.
int end_slowly(const std::string& name, void (*&handler)()) {
  static auto* const cell = new Cell(Cell::connect({.request_timeout = 20s}));
  static auto* const grant = new holdfast::Grant(*cell->lock(name).acquire());
  handler = [] {
    const auto first = grant->deadline();
    while (grant->held() && grant->deadline() == first) std::this_thread::sleep_for(10ms);
    std::puts(outcome_of([] { grant->release(); }).c_str());
    cell->close();
    Cell later = Cell::connect({.request_timeout = 20s});
    std::puts(later.lock(grant->lock()).try_acquire().has_value() ? "granted" : "busy");
  };
  return 0;
}

// The child is forked in that handler. It must hold nothing, and be able to connect anew.
int fork_at_exit(const std::string& name, void (*&handler)()) {
  static const int kOwnDescriptors = loop_descriptors();
  static auto* const cell = new Cell(Cell::connect({.request_timeout = 20s}));
  static auto* const grant = new holdfast::Grant(*cell->lock(name, {}, 60s).acquire());
  handler = [] {
    const pid_t child = fork();
    if (child == 0) {
      if (grant->held() || loop_descriptors() != kOwnDescriptors) _exit(1);
      Cell own = Cell::connect({.request_timeout = 20s});
      _exit(own.verify(grant->lock(), grant->token()) ? kChildStatus : 2);
    }
    int status = 0;
    waitpid(child, &status, 0);
    std::printf("%d\n", WIFEXITED(status) ? WEXITSTATUS(status) : -1);
  };
  return 0;
}

thread_local bool exits_after_write = false;

// As a signal's handler does when the signal arrives just as a call wakes the library's thread.
int exit_within_a_call(const std::string& name) {
  Cell cell = Cell::connect({.request_timeout = 20s});
  (void)cell.get(name);
  exits_after_write = true;
  for (int call = 0; call < 1000; ++call) (void)cell.get(name);  // an awake thread needs no write
  return 1;
}

}  // namespace

extern "C" ssize_t write(int fd, const void* bytes, size_t size) {
  const ssize_t written = syscall(SYS_write, fd, bytes, size);
  if (std::exchange(exits_after_write, false)) std::exit(0);
  return written;
}

int main(int argc, char** argv) {
  const std::string scene = argc > 1 ? argv[1] : "";
  if (scene == "fork" && argc == 4) return fork_and_end(argv[2], argv[3]);
  if (scene == "few-descriptors" && argc == 3) return few_descriptors(std::stoi(argv[2]));
  if (scene == "closed-streams") return closed_streams();
  if (scene == "globals" && argc == 3) return end_with_globals(argv[2]);
  if (scene == "gives-up" && argc == 3) return give_up_and_exit(argv[2]);
  if (scene == "ends-late" && argc == 3) return end_slowly(argv[2], late_at_exit);
  if (scene == "ends-last" && argc == 3) return end_slowly(argv[2], last_at_exit);
  if (scene == "forks-late" && argc == 3) return fork_at_exit(argv[2], late_at_exit);
  if (scene == "forks-last" && argc == 3) return fork_at_exit(argv[2], last_at_exit);
  if (scene == "exits-within" && argc == 3) return exit_within_a_call(argv[2]);
  if (scene == "exits-in-callback" && argc == 3) return exit_in_a_callback(argv[2]);
  if (scene == "name") return own_name();
  return 2;
}

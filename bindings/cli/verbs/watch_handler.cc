#include "bindings/cli/verbs/watch_handler.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <string_view>
#include <vector>

#include "bindings/cli/exit_codes.h"
#include "bindings/cli/guard/helper_process.h"
#include "bindings/cli/guard/process_tree.h"
#include "bindings/cli/process/proc_files.h"
#include "bindings/cli/process/process_limit.h"
#include "bindings/cli/process/signals.h"
#include "bindings/cli/process/unique_fd.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

constexpr int64_t kHandlerGraceMs = 2000;
constexpr int kHandlerLookEveryMs = 10;
constexpr int kOrphanLookEveryMs = 500;

template <class Condition>
void wait_for_grace(const Condition& is_done) {
  const base::Instant end = rpc::boottime_now() + base::Duration::from_ms(kHandlerGraceMs);
  while (!is_done() && rpc::boottime_now() < end) poll(nullptr, 0, kHandlerLookEveryMs);
}

// Makes lockctl adopt its orphaned descendants while this object exists. Ctrl-C may kill a handler
// before lockctl has scanned /proc. Without adoption, lockctl then couldn't find a child of the
// handler that has cleared its environment.
class Subreaper {
 public:
  Subreaper() {
    signal(SIGCHLD, SIG_DFL);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
  }
  // Between handlers, nothing waits for adopted children, so let the kernel reap them.
  ~Subreaper() {
    prctl(PR_SET_CHILD_SUBREAPER, 0);
    signal(SIGCHLD, SIG_IGN);
    while (waitpid(-1, nullptr, WNOHANG) > 0) {
    }
  }
  Subreaper(const Subreaper&) = delete;
  Subreaper& operator=(const Subreaper&) = delete;
};

// A running handler and the processes that it has started.
class Handler {
 public:
  Handler(Context& context, int input_fd) {
    spawn(context, input_fd);
    tree_.begin(pid_, started_);
  }

  // The handler stays a zombie until reap(), so its pid can't be reused. Other children that have
  // exited are reaped here.
  bool has_exited() const {
    for (;;) {
      siginfo_t info{};
      if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0) return true;
      if (info.si_pid == 0 || info.si_pid == pid_) return info.si_pid == pid_;
      waitpid(info.si_pid, nullptr, 0);
    }
  }

  int reap() const {
    int status = 0;
    waitpid(pid_, &status, 0);
    return WIFSIGNALED(status) ? kExitSignalBase + WTERMSIG(status) : WEXITSTATUS(status);
  }

  // `has_the_signal`: the terminal has signalled the handler too, so first give it time to exit.
  void end(bool has_the_signal) {
    if (has_the_signal) wait_for_grace([this] { return has_exited(); });
    if (started_ != 0) return end_tree();
    // Without /proc only the handler itself is known.
    kill(pid_, SIGTERM);
    wait_for_grace([this] { return has_exited(); });
    kill(pid_, SIGKILL);
  }

  // The main loop of the guard process.
  void end_when_lockctl_is_gone(int socket) {
    pollfd closed{socket, POLLIN, 0};
    while (!other_end_is_gone(socket)) {
      tree_.note_adopted();
      poll(&closed, 1, kOrphanLookEveryMs);
    }
    tree_.forget_adopter();
    end_tree();
  }

 private:
  void spawn(Context& context, int input_fd);

  void end_tree() {
    const auto is_gone = [this] { return tree_.count(Reach::all).running == 0; };
    tree_.terminate(Reach::all);
    // Call has_exited() even while other members are running, because it also reaps adopted
    // orphans. A handler may be waiting for an orphan to disappear, and a zombie still looks alive
    // to it.
    wait_for_grace([&] { return has_exited() && is_gone(); });
    wait_for_grace([&] {
      tree_.kill(Reach::all);
      return is_gone();
    });
  }

  Subreaper subreaper_;
  ProcessTree tree_;  // finds orphans only by the mark if earlier handlers left children
  pid_t pid_ = -1;
  uint64_t started_ = 0;  // 0: /proc is unusable
};

void Handler::spawn(Context& context, int input_fd) {
  std::vector<char*> arguments;
  arguments.reserve(context.command.size() + 1);
  for (std::string& argument : context.command) arguments.push_back(argument.data());
  arguments.push_back(nullptr);
  const auto [name, value] = tree_.mark();
  std::string mark = name + "=" + value;
  std::vector<char*> environment = {mark.data()};
  for (char** entry = environ; *entry != nullptr; ++entry) environment.push_back(*entry);
  environment.push_back(nullptr);

  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_adddup2(&actions, input_fd, STDIN_FILENO);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  // The handler inherits the signal mask and SIGPIPE disposition that lockctl was started with.
  sigset_t defaults;
  sigemptyset(&defaults);
  if (!context.inherited.pipe_ignored) sigaddset(&defaults, SIGPIPE);
  posix_spawnattr_setsigdefault(&attributes, &defaults);
  posix_spawnattr_setsigmask(&attributes, &context.inherited.mask);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
  const int error = posix_spawnp(&pid_, arguments[0], &actions, &attributes, arguments.data(),
                                 environment.data());
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  if (error == EAGAIN) throw cannot_start("a process", error);
  if (error != 0) {
    throw Failure(error == ENOENT ? kExitNotFound : kExitCannotRun, "invalidArgument",
                  context.command[0] + ": " + strerror(error));
  }
  const auto info = proc_is_usable() ? read_process(pid_) : std::nullopt;
  if (info) started_ = info->started;
}

// Writes as much as the pipe accepts, and closes it after the last byte.
void feed_handler(UniqueFd& pipe, std::string_view& input) {
  if (pipe.get() < 0) return;
  const ssize_t count = write(pipe.get(), input.data(), input.size());
  if (count > 0) input.remove_prefix(static_cast<size_t>(count));
  const bool is_unread = count < 0 && errno != EAGAIN;  // the handler need not read its input
  if (input.empty() || is_unread) pipe.reset();
}

// Unblocks SIGTTOU. If a handler changes terminal settings from the background, the kernel stops it
// with that signal. lockctl must stop too, or the shell wouldn't report the job as stopped.
void stop_at_terminal_output() {
  sigset_t output;
  sigemptyset(&output);
  sigaddset(&output, SIGTTOU);
  pthread_sigmask(SIG_UNBLOCK, &output, nullptr);
}

}  // namespace

int run_handler(Context& context, const std::string& input) {
  Signals signals(context.inherited);  // the library's threads block all signals by themselves
  stop_at_terminal_output();
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) {
    throw Failure(kExitIo, "internal", std::string("pipe: ") + strerror(errno));
  }
  UniqueFd reads(ends[0]);
  UniqueFd writes(ends[1]);
  fcntl(writes.get(), F_SETFL, O_NONBLOCK);  // an event may be larger than the pipe
  Handler handler(context, reads.get());
  reads.reset();
  std::string_view unwritten = input;
  feed_handler(writes, unwritten);
  std::optional<HelperProcess> guard;
  try {
    guard.emplace(context.inherited, kWatchGuardName, kOwnGroup,
                  [&handler](int socket) { handler.end_when_lockctl_is_gone(socket); });
  } catch (const Failure& failure) {
    context.verbose(
        std::string("the command could outlive lockctl, because its guard process failed: ") +
        failure.what());
  }
  for (;;) {
    // Handle signals before returning: a handler that died of Ctrl-C may have left children.
    const bool is_over = handler.has_exited() && writes.get() < 0;
    while (const auto number = signals.next()) {
      if (*number == SIGTSTP) signals.stop_self(false);
      if (!Signals::ends(*number)) continue;
      handler.end(signals.came_from_kernel());
      throw Interrupted{*number};
    }
    if (is_over) return handler.reap();
    // The loop above may have consumed the handler's SIGCHLD, so check again before polling.
    if (handler.has_exited() && writes.get() < 0) continue;
    std::array<pollfd, 2> events = {{{signals.fd(), POLLIN, 0}, {writes.get(), POLLOUT, 0}}};
    poll(events.data(), events.size(), -1);
    feed_handler(writes, unwritten);
  }
}

}  // namespace holdfast::cli

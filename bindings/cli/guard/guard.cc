#include "bindings/cli/guard/guard.h"

#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <new>
#include <utility>

#include "bindings/cli/guard/anchors.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

constexpr int64_t kNever = INT64_MAX;
constexpr int kGuardLookMs = 10;   // between looks whether the tree is gone
constexpr int kPausedLookMs = 50;  // between looks whether another process has continued the tree
constexpr int kGuardSlowLookMs = 500;  // between looks for orphans, or at what survived a KILL
// For so long the guard tries to close the lease while the cell is away.
constexpr std::chrono::milliseconds kClosePatience = std::chrono::minutes(5);

enum class Ender { nobody, lockctl, guard };

}  // namespace

// The memory that lockctl and the guard process share.
struct GuardBoard {
  std::array<char, 32> lease{};  // written before has_lease
  std::atomic<bool> has_lease{false};
  uint64_t started = 0;  // written before leader
  std::atomic<pid_t> leader{0};
  std::atomic<bool> adopts{true};
  std::atomic<Reach> reach{Reach::none};
  std::atomic<int64_t> term_at{kNever};
  std::atomic<int64_t> kill_at{kNever};        // by the lease
  std::atomic<int64_t> early_kill_at{kNever};  // by the grace, once the tree is being ended
  std::atomic<int64_t> ride_until{0};
  std::atomic<bool> paused{false};
  std::atomic<bool> sends_stops{false};                   // the guard is pausing the tree right now
  std::atomic<Ender> ender{Ender::nobody};                // the one that sends the TERM: never both
  std::array<std::atomic<int64_t>, NSIG> signalled_at{};  // by number; 0: never

  bool begin_ending(Ender who, int64_t kill_by) {
    Ender before = Ender::nobody;
    if (!ender.compare_exchange_strong(before, who)) return false;
    early_kill_at = kill_by;
    return true;
  }
};
static_assert(std::atomic<int64_t>::is_always_lock_free);

// -- in the guard process -------------------------------------------------------------------------

namespace {

class GuardProcess {
 public:
  GuardProcess(int socket, GuardBoard& board, ProcessTree* tree, int64_t grace_ns)
      : socket_(socket),
        timer_(timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK)),
        stops_(open_stops()),
        board_(board),
        tree_(tree),
        grace_ns_(grace_ns) {}

  // Returns when lockctl is gone. True: nothing of CMD's runs any more.
  bool run() {
    // Without a timer it could not keep its word. Going shows lockctl that there is no guard.
    if (timer_.get() < 0) return false;
    while (!other_end_is_gone(socket_)) wait(socket_, act());
    orphaned_ = true;
    return end_tree();
  }

 private:
  // All signals are blocked here, so these only wait to be read.
  static int open_stops() {
    sigset_t stops;
    sigemptyset(&stops);
    for (const int number : {SIGINT, SIGQUIT, SIGTERM}) sigaddset(&stops, number);
    return signalfd(-1, &stops, SFD_CLOEXEC | SFD_NONBLOCK);
  }

  // Sends the signals that are due. Returns the ms until the next look; -1: when woken.
  int act() {
    // The clock first: after a stall between these readings, the times are the newer ones.
    const int64_t now = rpc::boottime_now().ns;
    const int64_t ride_until = board_.ride_until;
    const int64_t term_at = board_.term_at;
    const Reach reach = board_.reach;
    if (reach == Reach::none) return -1;
    // Also in a guard that was forked after lockctl began the tree: it has closed that pidfd.
    if (!std::exchange(has_begun_, true)) tree_->begin(board_.leader, board_.started);
    if (orphaned_ || !board_.adopts) tree_->forget_adopter();

    anchors_.reap();
    const bool is_due = now >= term_at;
    // A service manager continues every process behind its TERM.
    const bool must_end = orphaned_ || (std::exchange(got_stop_, false) && board_.paused);
    if (is_due && !must_end && now < ride_until && board_.ender == Ender::nobody) {
      // Either we see lockctl's newer times, or it sees this flag. If it continued the tree amid
      // our stops, a shell with job control could see its child stopped, and begin its next step.
      board_.sends_stops = true;
      const bool is_still = now >= board_.term_at && keep_paused();
      board_.sends_stops = false;
      if (now < board_.term_at) {
        send_byte(socket_);
        return 0;
      }
      if (is_still) return kPausedLookMs;
    }
    is_pausing_ = false;
    if (is_due || must_end) begin_ending(reach, now);
    if (board_.ender == Ender::nobody) {
      // lockctl pauses the tree a moment before it is due here.
      board_.paused ? anchors_.add(tree_->group().id()) : anchors_.remove_all();
      rpc::arm_timerfd(timer_.get(), {term_at});
      tree_->note_adopted();
      return kGuardSlowLookMs;
    }
    const int64_t kill_at = std::min<int64_t>(board_.kill_at, board_.early_kill_at);
    if (now < kill_at) {
      rpc::arm_timerfd(timer_.get(), {kill_at});
      return orphaned_ ? kGuardLookMs : -1;
    }
    board_.paused ? tree_->kill_paused() : tree_->kill(reach);
    return now - kill_at < kSecondNs ? kGuardLookMs : kGuardSlowLookMs;
  }

  // False: a member can't be stopped, so the tree has to end while there is time.
  bool keep_paused() {
    const bool is_first = !std::exchange(is_pausing_, true);
    if (!is_first && tree_->stands_still()) return true;
    const bool was_paused = board_.paused.exchange(true);
    anchors_.add(tree_->group().id());
    if (!tree_->pause(board_.kill_at) && !was_paused) {
      board_.paused = false;
      return false;
    }
    tree_->for_each_group_below(lockctl_, [this](pid_t group) { anchors_.add(group); });
    board_.paused = true;  // again: lockctl may have begun to continue the tree meanwhile
    send_byte(socket_);
    return true;
  }

  // TERM comes with a CONT. That is too late for a tree that a surrounding run has paused for long.
  void begin_ending(Reach reach, int64_t now) {
    if (now >= board_.kill_at && board_.ender == Ender::nobody) board_.paused = true;
    const bool is_paused = board_.paused;
    if (board_.begin_ending(Ender::guard, is_paused ? now : now + grace_ns_) && !is_paused) {
      tree_->terminate(reach);
    }
  }

  bool end_tree() {
    const int64_t began = rpc::boottime_now().ns;
    int64_t dead_since = kNever;
    while (board_.reach != Reach::none) {
      const int pause_ms = act();
      const ProcessTree::Census census = tree_->count(board_.reach);
      const int64_t now = rpc::boottime_now().ns;
      if (census.is_empty()) {
        // To `kill -0` a zombie looks alive. Init gets a moment to reap it; there may be no init.
        dead_since = std::min(dead_since, now);
        if (census.zombies == 0 || now - dead_since >= kSecondNs) break;
      } else if (now - kSecondNs >= std::max<int64_t>(board_.kill_at, began)) {
        return false;  // no signal ends it, and the lease is over anyway
      }
      wait(-1, pause_ms);
    }
    return true;
  }

  void wait(int socket, int timeout_ms) {
    pollfd events[] = {{socket, POLLIN, 0}, {timer_.get(), POLLIN, 0}, {stops_.get(), POLLIN, 0}};
    poll(events, 3, timeout_ms);
    for (signalfd_siginfo stop{}; read(stops_.get(), &stop, sizeof stop) > 0;) {
      board_.signalled_at[stop.ssi_signo] = rpc::boottime_now().ns;
      got_stop_ = true;
    }
    uint64_t expirations = 0;
    [[maybe_unused]] const ssize_t got = read(timer_.get(), &expirations, sizeof expirations);
  }

  const int socket_;
  const UniqueFd timer_;
  const UniqueFd stops_;
  GuardBoard& board_;
  ProcessTree* const tree_;  // null only if the reach stays none
  const int64_t grace_ns_;
  const pid_t lockctl_ = getppid();
  Anchors anchors_;
  bool is_pausing_ = false;
  bool got_stop_ = false;  // since the last act()
  bool has_begun_ = false;
  bool orphaned_ = false;  // lockctl is gone
};

// A fork of a process with threads can't safely talk to the cell, so the guard becomes this.
std::vector<std::string> close_command(const Context& context, std::chrono::milliseconds ttl) {
  const auto patience = std::min(ttl, kClosePatience);
  std::vector<std::string> command = {std::string(kGuardName), "lease", "close",
                                      "--reason=lockctl was killed",
                                      "--timeout=" + std::to_string(patience.count()) + "ms"};
  // The cell as it is found now. Later a file or a socket may lead to another cell, in which this
  // id is somebody else's lease.
  const Location location = locate(context.cell_options());
  std::string endpoints;
  for (const std::string& endpoint : location.endpoints) endpoints += endpoint + ",";
  command.push_back("--endpoints=" + endpoints);
  const TlsOptions& tls = location.tls;
  if (!tls.cacert.empty()) command.push_back("--cacert=" + tls.cacert.string());
  if (!tls.cert.empty()) command.push_back("--cert=" + tls.cert.string());
  if (!tls.key.empty()) command.push_back("--key=" + tls.key.string());
  if (location.key_may_be_readable) command.emplace_back("--key-may-be-readable");
  return command;
}

}  // namespace

// -- in lockctl -----------------------------------------------------------------------------------

Guard::Guard(const Context& context, std::chrono::milliseconds ttl, ProcessTree* tree,
             int64_t grace_ns, bool rides_out)
    : inherited_(context.inherited),
      tree_(tree),
      grace_ns_(grace_ns),
      rides_out_(rides_out),
      close_command_(close_command(context, ttl)) {
  void* page =
      mmap(nullptr, sizeof(GuardBoard), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED) throw_system_error("mmap");
  board_.reset(new (page) GuardBoard);
  restart();
}

Guard::~Guard() = default;

void Guard::Unmap::operator()(GuardBoard* board) const {
  munmap(board, sizeof *board);
}

std::unique_ptr<Guard> Guard::for_wait(const Context& context, const AcquireOptions& options) {
  const std::chrono::milliseconds ttl = options.lease_ttl();
  if (options.timeout() == std::chrono::milliseconds(0)) return nullptr;
  try {
    return std::make_unique<Guard>(context, ttl, nullptr, 0);
  } catch (const Failure&) {
    return nullptr;
  }
}

void Guard::restart() {
  std::vector<char*> arguments;
  for (std::string& word : close_command_) arguments.push_back(word.data());
  arguments.insert(arguments.end(), {board_->lease.data(), nullptr});
  board_->sends_stops = false;
  process_.emplace(inherited_, kGuardName, rides_out_ ? kOwnGroup : kOwnSession, [&](int socket) {
    const bool tree_is_gone = GuardProcess(socket, *board_, tree_, grace_ns_).run();
    if (tree_is_gone && board_->has_lease) execv("/proc/self/exe", arguments.data());
  });
}

void Guard::wake() const {
  if (process_) process_->wake();
}

void Guard::set_lease(const std::string& lease) {
  board_->has_lease = false;
  board_->lease = {};
  lease.copy(board_->lease.data(), board_->lease.size() - 1);
  board_->has_lease = true;
}

void Guard::watch(pid_t leader, uint64_t started) {
  board_->started = started;
  board_->leader = leader;
  set_reach(Reach::all);
}

// No wake: the times only move ahead, and the guard reads them again when the old ones come.
void Guard::set_times(const EndTimes& times) {
  board_->kill_at = times.kill_at;
  board_->term_at = times.term_at;
  board_->ride_until = times.ride_until;
}

void Guard::set_paused(bool is_paused) {
  board_->paused = is_paused;
  wake();
}

bool Guard::is_paused() const {
  return board_->paused;
}

bool Guard::make_way() {
  if (!process_ || !board_->sends_stops) return true;
  kill(process_->pid(), SIGCONT);  // a stopped guard must not keep the tree paused
  return false;
}

void Guard::set_reach(Reach reach) {
  board_->reach = reach;
  wake();
}

void Guard::forget_adopter() {
  board_->adopts = false;
}

bool Guard::begin_ending(int64_t kill_at) {
  const bool is_first = board_->begin_ending(Ender::lockctl, kill_at);
  wake();
  return is_first;
}

bool Guard::take_signal(int number, int64_t since) {
  return board_->signalled_at[static_cast<size_t>(number)].exchange(0) >
         std::max<int64_t>(since, 0);
}

bool Guard::has_begun_ending() const {
  return board_->ender == Ender::guard;
}

}  // namespace holdfast::cli

// Many clients on one thread. Each has the library's Core and Transport, its own connections, a
// lease of the usual TTL, and a lock. The usual variables name the TLS files.
//   crowd ENDPOINTS COUNT
//
// Prints a line when all hold their locks. For each line of its input it then waits until every
// client has renewed anew or has lost its lease. It prints how many leases are lost by then, and
// the least time in ms that one had left meanwhile.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <holdfast/holdfast.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <utility>

#include "bindings/cpp/src/core/core.h"
#include "bindings/cpp/src/process/process.h"
#include "bindings/cpp/src/wire/transport.h"
#include "rpc/loop/fd_watcher.h"
#include "tests/bench/endpoints.h"

// Stands in for libc's, so that each process dials from an address of its own, as another machine
// would. With one address for all, the kernel's search for a free port would be measured.
extern "C" int connect(int fd, const sockaddr* to, socklen_t length) {
  if (to->sa_family == AF_INET) {
    constexpr uint32_t kFirstAddress = 0x7fc00000;  // 127.192.0.0: above those of cell.py
    const sockaddr_in from{AF_INET, 0, {htonl(kFirstAddress + static_cast<uint32_t>(getpid()))}};
    const int on = 1;
    if (setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on) != 0 ||
        bind(fd, reinterpret_cast<const sockaddr*>(&from), sizeof from) != 0) {
      return -1;
    }
  }
  return static_cast<int>(syscall(SYS_connect, fd, to, length));
}

namespace holdfast::client {
namespace {

using base::Duration;
using base::Instant;

constexpr size_t kJoiningAtOnce = 4;
// Requests leave at the end of a turn. After a long one, their clients would blame the nodes.
constexpr size_t kClientsPerTurn = 64;
constexpr Duration kCertain = Duration::from_ms(kDefaultTtl.count() * 98 / 100);  // G4

class Client;

// What the clients of the thread share.
struct Shared {
  rpc::EventLoop loop;
  Options options;
  LinkSetup links;
  const base::Owner owner = this_process();
  std::deque<Client*> runnable;
  std::vector<Transport::Event> events;
  Effects fx;
  size_t holding = 0;
};

// Does for one Core what Engine does with a thread.
class Client {
 public:
  Client(Shared& shared, std::string lock)
      : shared_(shared),
        lock_(std::move(lock)),
        core_(shared.options, seed_from_system()),
        transport_(shared.loop.port(), shared.links, [this] { wake(); }) {
    core_.open(kCall, {kDefaultTtl.count(), shared.owner}, rpc::boottime_now(), shared.fx);
    carry_out();
    wake();
  }

  void run() {
    is_runnable_ = false;
    least_left = std::min(least_left, left());
    transport_.take_events(shared_.events);
    for (Transport::Event& event : shared_.events) {
      transport_.deliver(event, core_, rpc::boottime_now(), shared_.fx);
      carry_out();
    }
    // As of the last look at the sockets: the other clients' turns are no silence of a node.
    kj::Timer& timer = shared_.loop.timer();
    if (next_timer() <= timer.now()) {
      core_.on_timer(rpc::boottime_now(), shared_.fx);
      carry_out();
    }
    alarm_ = timer.atTime(next_timer()).then([this] { wake(); }).eagerlyEvaluate(nullptr);
  }

  Duration left() const { return hold_ ? hold_->left(rpc::boottime_now()) : kCertain; }

  Duration least_left = kCertain;

 private:
  static constexpr Ref kCall = 1;  // a client makes one at a time

  kj::TimePoint next_timer() const {
    return kj::origin<kj::TimePoint>() + core_.next_timer().ns * kj::NANOSECONDS;
  }

  void wake() {
    if (!std::exchange(is_runnable_, true)) shared_.runnable.push_back(this);
  }

  void carry_out() {
    transport_.carry_out(shared_.fx);
    const auto completions = std::exchange(shared_.fx.completions, {});
    shared_.fx.clear();
    for (const Completion& completion : completions) on_outcome(completion.outcome);
  }

  void on_outcome(const Outcome& outcome) {
    if (const auto* opened = std::get_if<Opened>(&outcome)) {
      core_.acquire(kCall, {.under = {opened->session}, .locks = {{lock_}}}, rpc::boottime_now(),
                    shared_.fx);
      carry_out();
    } else if (const auto* granted = std::get_if<Granted>(&outcome)) {
      hold_ = granted->holds.at(0);
      ++shared_.holding;
    } else {
      fmt::print(stderr, "crowd: {}: {}\n", lock_, std::get<Failure>(outcome).message);
      _exit(EXIT_FAILURE);
    }
  }

  Shared& shared_;
  const std::string lock_;
  Core core_;
  Transport transport_;
  kj::Promise<void> alarm_ = nullptr;
  std::shared_ptr<Hold> hold_;
  bool is_runnable_ = false;
};

void run_for(rpc::EventLoop& loop, kj::Duration time) {
  loop.timer().afterDelay(time).wait(loop.wait_scope());
}

// False: the input has ended.
bool run_until_asked(rpc::EventLoop& loop) {
  auto readable = kj::newPromiseAndFulfiller<void>();
  rpc::FdWatcher input(loop.uv(), STDIN_FILENO, [&](int, int) { readable.fulfiller->fulfill(); });
  input.watch(UV_READABLE);
  readable.promise.wait(loop.wait_scope());
  char line = 0;
  return read(STDIN_FILENO, &line, 1) == 1;
}

void report_when_renewed(rpc::EventLoop& loop, std::deque<Client>& clients) {
  const Instant began = rpc::boottime_now();
  for (Client& client : clients) client.least_left = kCertain;
  for (const Client& client : clients) {
    // The deadline counts from the sending, so a late answer of the old leader doesn't pass.
    while (client.left().ns > 0 && rpc::boottime_now() + client.left() < began + kCertain) {
      run_for(loop, 20 * kj::MILLISECONDS);
    }
  }
  size_t lost = 0;
  Duration least = kCertain;
  for (const Client& client : clients) {
    lost += client.left().ns == 0;
    least = std::min({least, client.least_left, client.left()});
  }
  fmt::print("{} {}\n", lost, least.ns / 1'000'000);
}

[[noreturn]] void run_crowd(const Location& location, size_t count) {
  Shared shared{.options = {location.endpoints}, .links = link_setup(location)};
  shared.fx.wants_log = false;  // as in a C++ program without HOLDFAST_LOG or on_log()
  std::deque<Client> clients;
  uint64_t turn = 0;
  shared.loop.set_turn_end([&] {
    if (std::exchange(turn, shared.loop.port().polls()) == shared.loop.port().polls()) {
      if (!shared.runnable.empty()) shared.loop.port().wake();
      return false;
    }
    for (size_t i = 0; i < kClientsPerTurn && !shared.runnable.empty(); ++i) {
      shared.runnable.front()->run();
      shared.runnable.pop_front();
    }
    while (clients.size() < std::min(count, shared.holding + kJoiningAtOnce)) {
      clients.emplace_back(shared, fmt::format("bench/crowd/{}/{}", getpid(), clients.size()));
    }
    return true;
  });
  while (shared.holding < count) run_for(shared.loop, 10 * kj::MILLISECONDS);
  std::puts("ready");
  while (run_until_asked(shared.loop)) report_when_renewed(shared.loop, clients);
  _exit(EXIT_SUCCESS);
}

}  // namespace
}  // namespace holdfast::client

int main(int argc, char** argv) {
  if (argc != 3) {
    std::fputs("usage: crowd ENDPOINTS COUNT\n", stderr);
    return 2;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  try {
    holdfast::client::run_crowd(holdfast::locate({.endpoints = split_endpoints(argv[1])}),
                                std::stoul(argv[2]));
  } catch (const std::exception& error) {
    fmt::print(stderr, "crowd: {}\n", error.what());
    return 1;
  }
}

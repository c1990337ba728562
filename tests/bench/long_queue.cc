// Many leases that wait for one lock:
//   long_queue ENDPOINTS COUNT
//
// Prints a line when all wait. After a line of input, each gets the lock and lets go at once. It
// prints another line when the last one has had it.
#include <holdfast/holdfast.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <latch>
#include <thread>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;

namespace {

constexpr std::string_view kLock = "bench/queue";
constexpr auto kTtl = 1h;
constexpr size_t kWaitsOfOneCell = 500;  // a client may have 1024 changes under way

[[noreturn]] void fail(const holdfast::Error& error) {
  std::fprintf(stderr, "long_queue: %s\n", error.what());
  _exit(EXIT_FAILURE);
}

// The grant and the session end with the callback: the lock passes on, and the lease is closed.
void wait_in_queue(holdfast::Session session, std::latch& served) {
  session.lock(kLock).acquire_async(
      std::nullopt,
      [session, &served](std::optional<holdfast::Grant> grant, const holdfast::Error* error) {
        if (!grant) fail(*error);
        grant.reset();
        served.count_down();
      });
}

[[noreturn]] void run(const holdfast::CellOptions& options, size_t count) {
  auto first = holdfast::Cell::connect(options);
  auto holder = first.open_session({.ttl = kTtl});
  auto grant = holder.lock(kLock).acquire();
  std::latch served(static_cast<ptrdiff_t>(count));
  std::vector<holdfast::Cell> cells;
  for (size_t begun = 0; begun < count; begun += kWaitsOfOneCell) {
    const size_t waits = std::min(kWaitsOfOneCell, count - begun);
    std::latch opened(static_cast<ptrdiff_t>(waits));
    cells.push_back(holdfast::Cell::connect(options));
    for (size_t i = 0; i < waits; ++i) {
      cells.back().open_session_async({.ttl = kTtl}, [&](std::optional<holdfast::Session> session,
                                                         const holdfast::Error* error) {
        if (!session) fail(*error);
        wait_in_queue(std::move(*session), served);
        opened.count_down();
      });
    }
    opened.wait();
  }
  while (first.describe(kLock).waiter_count < count) std::this_thread::sleep_for(20ms);
  std::puts("ready");
  if (std::getchar() != '\n') _exit(EXIT_FAILURE);
  grant.reset();
  served.wait();
  std::puts("served");
  _exit(EXIT_SUCCESS);
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::fputs("usage: long_queue ENDPOINTS COUNT\n", stderr);
    return 2;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  try {
    run({.endpoints = split_endpoints(argv[1])}, std::stoul(argv[2]));
  } catch (const holdfast::Error& error) {
    fail(error);
  }
}

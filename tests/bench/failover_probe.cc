// How long a cell serves nobody when its leader goes:
//   failover_probe ENDPOINTS PID SIGNAL   killed or stopped
//   failover_probe ENDPOINTS              asked to hand over
//
// Takes and releases one lock for a second. Then it sends SIGNAL to PID (the leader) between two of
// its calls, and prints the milliseconds from then until its next acquire has succeeded; or it asks
// for another leader, goes on, and prints how long the slowest acquire took until then.
#include <holdfast/holdfast.h>
#include <signal.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

namespace {

constexpr auto kBefore = 1s;
constexpr auto kGiveUp = 30s;

// Takes the lock and lets go; returns how long the acquire took.
Clock::duration take(holdfast::Lock& lock) {
  const auto began = Clock::now();
  auto grant = lock.acquire(kGiveUp);
  const auto took = Clock::now() - began;
  if (!grant) throw holdfast::Error(holdfast::Code::timeout, "the cell did not come back");
  grant->release();
  return took;
}

Clock::duration slowest_beside_transfer(holdfast::Cell& cell, holdfast::Lock& lock) {
  auto transfer = std::async(std::launch::async, [&] { cell.transfer_leader(); });
  Clock::duration slowest{};
  while (transfer.wait_for(0s) != std::future_status::ready)
    slowest = std::max(slowest, take(lock));
  transfer.get();
  return std::max(slowest, take(lock));
}

int probe(const std::string& endpoints, pid_t leader, int signal) {
  auto cell = holdfast::Cell::connect({.endpoints = split_endpoints(endpoints)});
  auto session = cell.open_session({.ttl = 60s, .reason = "failover probe"});
  auto lock = session.lock("bench/failover");
  for (auto end = Clock::now() + kBefore; Clock::now() < end;) take(lock);
  if (leader != 0 && kill(leader, signal) != 0) {
    std::perror("kill");
    return EXIT_FAILURE;
  }
  const std::chrono::duration<double, std::milli> took =
      leader != 0 ? take(lock) : slowest_beside_transfer(cell, lock);
  std::printf("%.3f\n", took.count());
  return EXIT_SUCCESS;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 && argc != 4) {
    std::fputs("usage: failover_probe ENDPOINTS [PID SIGNAL]\n", stderr);
    return 2;
  }
  try {
    return argc == 2 ? probe(argv[1], 0, 0)
                     : probe(argv[1], std::atoi(argv[2]), std::atoi(argv[3]));
  } catch (const holdfast::Error& error) {
    std::fprintf(stderr, "failover_probe: %s\n", error.what());
    return EXIT_FAILURE;
  }
}

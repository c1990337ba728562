// A part of a crowd. Each client is a real Cell, with its own thread and connections, a lease of
// the usual TTL, and a lock:
//   crowd ENDPOINTS COUNT
//
// Prints a line when all hold their locks. For each line of its input it then waits until every
// client has renewed anew or has lost its lease. It prints how many leases are lost by then, and
// the least time in ms that a living one had left meanwhile.
#include <arpa/inet.h>
#include <fmt/format.h>
#include <holdfast/holdfast.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;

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

namespace {

struct Client {
  holdfast::Cell cell;
  holdfast::Session session;
  std::optional<holdfast::Grant> grant;
};

Client join(const std::string& endpoints, size_t number) {
  auto cell = holdfast::Cell::connect({.endpoints = split_endpoints(endpoints)});
  auto session = cell.open_session();
  auto grant = session.lock(fmt::format("bench/crowd/{}/{}", getpid(), number)).acquire();
  return {cell, session, std::move(grant)};
}

// Returns the least time that a living lease had left.
std::chrono::nanoseconds wait_renewed(const std::vector<Client>& clients) {
  const auto began = std::chrono::steady_clock::now();
  const std::chrono::nanoseconds certain = clients.front().session.ttl() * 98 / 100;  // G4
  auto least = certain;
  // Looks seldom, and only at those that are left: the clients need the processor.
  std::vector<const Client*> pending;
  pending.reserve(clients.size());
  for (const Client& client : clients) pending.push_back(&client);
  for (; !pending.empty(); std::this_thread::sleep_for(200ms)) {
    std::erase_if(pending, [&](const Client* client) {
      const auto passed = std::chrono::steady_clock::now() - began;
      const auto left = client->session.remaining();
      if (left == 0ns) return true;
      least = std::min(least, left);
      // The deadline counts from the sending, so a late answer of the old leader doesn't pass.
      return left + passed >= certain;
    });
  }
  return least;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::fputs("usage: crowd ENDPOINTS COUNT\n", stderr);
    return 2;
  }
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  std::vector<Client> clients;
  try {
    while (clients.size() < std::stoul(argv[2])) clients.push_back(join(argv[1], clients.size()));
  } catch (const holdfast::Error& error) {
    fmt::print(stderr, "crowd: client {}: {}\n", clients.size(), error.what());
    _exit(EXIT_FAILURE);
  }
  std::puts("ready");
  while (std::getchar() == '\n') {
    const auto least = wait_renewed(clients);
    const auto lost = std::ranges::count_if(clients, [](auto& one) { return !one.grant->held(); });
    fmt::print("{} {}\n", lost, least / 1ms);
  }
  _exit(EXIT_SUCCESS);  // without the destructors, which would close each lease in turn
}

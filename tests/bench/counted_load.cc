// A fixed amount of work, for `./dev bench --cost`:
//   counted_load ENDPOINTS pairs|renew CLIENTS
//
// Each line of stdin is a number. Every client makes so many operations, and then the program
// prints "done". The clients share one connection, as those of `lockctl bench` do.
#include <holdfast/holdfast.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <iostream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;

namespace {

void end_on(const holdfast::Error* error) {
  if (error == nullptr) return;
  fprintf(stderr, "counted_load: %s\n", error->what());
  std::_Exit(1);
}

class Client {
 public:
  // Without a lock the client renews.
  void open(holdfast::Cell& cell, std::optional<std::string> lock) {
    cell.open_session_async({.ttl = 1h, .reason = "bench"},
                            [this, name = std::move(lock)](auto session, const auto* error) {
                              end_on(error);
                              session_ = std::move(session);
                              if (name) lock_ = session_->lock(*name);
                              run(0);
                            });
  }

  void run(int operations) {
    if (operations == 0) return std::exchange(idle_, {}).set_value();
    const auto next = [this, operations](const holdfast::Error* error) {
      end_on(error);
      run(operations - 1);
    };
    if (!lock_) return session_->renew_async(next);
    lock_->acquire_async(std::nullopt, [this, next](auto grant, const auto* error) {
      end_on(error);
      grant_ = std::move(grant);
      grant_->release_async(next);
    });
  }

  std::future<void> when_idle() { return idle_.get_future(); }

 private:
  std::optional<holdfast::Session> session_;
  std::optional<holdfast::Lock> lock_;
  std::optional<holdfast::Grant> grant_;
  std::promise<void> idle_;
};

template <class Start>
void run_all(std::vector<Client>& clients, Start start) {
  std::vector<std::future<void>> ends;
  for (Client& client : clients) {
    ends.push_back(client.when_idle());
    start(client);
  }
  for (const auto& end : ends) end.wait();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) {
    fputs("usage: counted_load ENDPOINTS pairs|renew CLIENTS\n", stderr);
    return 2;
  }
  auto cell =
      holdfast::Cell::connect({.endpoints = split_endpoints(argv[1]), .request_timeout = 20s});
  const bool takes_locks = std::string(argv[2]) == "pairs";
  std::vector<Client> clients(std::stoul(argv[3]));
  int number = 0;
  run_all(clients, [&](Client& client) {
    const std::string name = "bench/counted/" + std::to_string(number++);
    client.open(cell, takes_locks ? std::optional(name) : std::nullopt);
  });
  for (int operations = 0; std::cin >> operations;) {
    run_all(clients, [operations](Client& client) { client.run(operations); });
    puts("done");
    fflush(stdout);
  }
  std::_Exit(0);  // the cell is thrown away, with its leases
}

// The latency of an acquire, where `lockctl bench` only has that of a pair:
//   acquire_latency ENDPOINTS CLIENTS SECONDS
//
// The clients share one connection, and each acquires and releases its own lock. Prints the p50 and
// the p99 as JSON, leaving out a warm-up of one second.
#include <holdfast/holdfast.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <future>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

namespace {

void exit_on(const holdfast::Error* error) {
  if (error == nullptr) return;
  fprintf(stderr, "acquire_latency: %s\n", error->what());
  std::_Exit(1);
}

class Client {
 public:
  Client(holdfast::Cell& cell, const std::string& name)
      : session_(cell.open_session({.ttl = 60s, .reason = "bench"})), lock_(session_.lock(name)) {}

  // The result has the milliseconds of each acquire that began between the two times.
  std::future<std::vector<double>> run(Clock::time_point from, Clock::time_point until) {
    from_ = from;
    until_ = until;
    auto result = done_.get_future();
    next();
    return result;
  }

 private:
  void next() {
    const auto began = Clock::now();
    if (began >= until_) return done_.set_value(std::move(taken_ms_));
    lock_.acquire_async(std::nullopt, [this, began](auto grant, const auto* error) {
      exit_on(error);
      const std::chrono::duration<double, std::milli> took = Clock::now() - began;
      if (began >= from_) taken_ms_.push_back(took.count());
      grant_ = std::move(grant);
      grant_->release_async([this](const holdfast::Error* refusal) {
        exit_on(refusal);
        next();
      });
    });
  }

  holdfast::Session session_;
  holdfast::Lock lock_;
  std::optional<holdfast::Grant> grant_;
  Clock::time_point from_, until_;
  std::vector<double> taken_ms_;
  std::promise<std::vector<double>> done_;
};

int measure(const std::string& endpoints, int count, std::chrono::seconds duration) {
  auto cell = holdfast::Cell::connect({.endpoints = split_endpoints(endpoints)});
  std::deque<Client> clients;
  for (int i = 0; i < count; ++i) {
    clients.emplace_back(cell, "bench/" + std::to_string(getpid()) + "/" + std::to_string(i));
  }
  const auto from = Clock::now() + 1s;
  std::vector<std::future<std::vector<double>>> results;
  results.reserve(clients.size());
  for (Client& client : clients) results.push_back(client.run(from, from + duration));
  std::vector<double> all;
  for (auto& result : results) {
    const auto taken = result.get();
    all.insert(all.end(), taken.begin(), taken.end());
  }
  cell.close();  // no callback may still run when the clients are destroyed
  if (all.empty()) throw holdfast::Error(holdfast::Code::timeout, "no acquire was measured");
  std::sort(all.begin(), all.end());
  printf("{\"p50_ms\": %f, \"p99_ms\": %f}\n", all[all.size() / 2], all[all.size() * 99 / 100]);
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 4) {
    fputs("usage: acquire_latency ENDPOINTS CLIENTS SECONDS\n", stderr);
    return 2;
  }
  try {
    return measure(argv[1], std::stoi(argv[2]), std::chrono::seconds(std::stoi(argv[3])));
  } catch (const holdfast::Error& error) {
    exit_on(&error);
  }
}

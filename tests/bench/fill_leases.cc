// Many leases with a lock each, or with so many or none, which stay:
//   fill_leases ENDPOINTS COUNT [LOCKS]
//
// Ends without closing them; they last an hour.
#include <holdfast/holdfast.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <mutex>

#include "tests/bench/endpoints.h"

using namespace std::chrono_literals;

namespace {

constexpr auto kTtl = 1h;
constexpr size_t kAtOnce = 512;

class Filler {
 public:
  Filler(holdfast::Cell cell, size_t count, size_t locks)
      : cell_(std::move(cell)), count_(count), locks_(locks) {
    held_.reserve(count * std::max<size_t>(locks, 1));
  }

  // Returns how many holds there are, or leases without any.
  size_t fill() {
    for (size_t i = 0; i < std::min(kAtOnce, count_); ++i) open();
    std::unique_lock guard(mutex_);
    changed_.wait(guard, [this] { return over_ == count_; });
    return held_.size();
  }

 private:
  struct Held {
    holdfast::Session session;
    std::optional<holdfast::Grant> grant;
  };

  // From the main thread first, then from callbacks, which all run on the cell's thread.
  void open() {
    const size_t number = started_++;
    if (number >= count_) return;
    cell_.open_session_async(
        {.ttl = kTtl, .reason = "bench"},
        [this, number](std::optional<holdfast::Session> session, const holdfast::Error* error) {
          if (session && locks_ > 0) return acquire(std::move(*session), number, 0);
          if (session) held_.push_back({std::move(*session), std::nullopt});
          finish(error);
        });
  }
  void acquire(holdfast::Session session, size_t number, size_t index) {
    std::string name = "bench/fill/" + std::to_string(number);
    if (locks_ > 1) name += "/" + std::to_string(index);
    holdfast::Lock lock = session.lock(name);
    lock.acquire_async(std::nullopt,
                       [=, this, session = std::move(session)](std::optional<holdfast::Grant> grant,
                                                               const holdfast::Error* error) {
                         if (!grant) return finish(error);
                         held_.push_back({session, std::move(*grant)});
                         index + 1 < locks_ ? acquire(session, number, index + 1) : finish(nullptr);
                       });
  }
  void finish(const holdfast::Error* error) {
    if (error != nullptr) std::fprintf(stderr, "fill_leases: %s\n", error->what());
    {
      const std::scoped_lock guard(mutex_);
      ++over_;
      changed_.notify_one();
    }
    open();
  }

  holdfast::Cell cell_;
  const size_t count_;
  const size_t locks_;
  std::atomic<size_t> started_{0};
  std::vector<Held> held_;
  std::mutex mutex_;
  std::condition_variable changed_;
  size_t over_ = 0;  // under mutex_
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3 && argc != 4) {
    std::fputs("usage: fill_leases ENDPOINTS COUNT [LOCKS]\n", stderr);
    return 2;
  }
  const size_t count = std::strtoul(argv[2], nullptr, 10);
  const size_t locks = argc == 4 ? std::strtoul(argv[3], nullptr, 10) : 1;
  Filler filler(holdfast::Cell::connect({.endpoints = split_endpoints(argv[1])}), count, locks);
  const size_t held = filler.fill();
  std::printf("%zu\n", held);
  std::fflush(stdout);
  const bool complete = held == count * std::max<size_t>(locks, 1);
  _exit(complete ? EXIT_SUCCESS : EXIT_FAILURE);  // without the destructors, which would close
}

// Decides when the requests of all streams start: a few in each turn, and streams round-robin.
//
// After a pause, the sockets hold thousands of requests, many with their cancellations. A request
// starts only once the turn's input has been read, so a cancelled one costs nothing. And turns stay
// short, so that pings and the messages of peers get through.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <functional>
#include <list>
#include <optional>

namespace holdfast::daemon::http {

constexpr size_t kStartsPerTurn = 64;
// Renewals go first, but leave the other starts to other requests, which must not starve.
constexpr size_t kRenewalStartsPerTurn = 48;

class StartQueue {
 public:
  enum class Priority : uint8_t { kRenewal, kOther };

  // One stream's waiting requests of one priority. The queue must outlive it.
  class Lane {
   public:
    using Place = std::list<uint64_t>::iterator;

    // While `is_paused` returns true, the lane starts nothing. Call resume() afterwards.
    Lane(StartQueue& queue, Priority priority, std::function<void(uint64_t id)> start,
         std::function<bool()> is_paused);
    ~Lane() { leave(); }
    KJ_DISALLOW_COPY(Lane);

    Place add(uint64_t id);
    void remove(Place place);  // of a request that has not started
    void resume();

   private:
    friend class StartQueue;
    void leave();

    StartQueue& queue_;
    std::list<Lane*>& ready_;
    const std::function<void(uint64_t)> start_;
    const std::function<bool()> is_paused_;
    std::list<uint64_t> waiting_;
    std::optional<std::list<Lane*>::iterator> place_;  // in ready_
  };

  // The timer's time identifies the turn, because it advances once in each.
  explicit StartQueue(kj::Timer& timer) : timer_(timer) {}

 private:
  void schedule();
  kj::Promise<void> run();
  void serve(std::list<Lane*>& ready, size_t limit);

  kj::Timer& timer_;
  std::list<Lane*> renewals_, others_;  // the lanes that have a request to start
  kj::TimePoint turn_ = kj::origin<kj::TimePoint>();
  size_t started_ = 0;  // in that turn
  bool is_scheduled_ = false;
  kj::Promise<void> running_ = nullptr;
};

}  // namespace holdfast::daemon::http

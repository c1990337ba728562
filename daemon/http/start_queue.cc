#include "daemon/http/start_queue.h"

#include <utility>

namespace holdfast::daemon::http {

StartQueue::Lane::Lane(StartQueue& queue, Priority priority, std::function<void(uint64_t)> start,
                       std::function<bool()> is_paused)
    : queue_(queue),
      ready_(priority == Priority::kRenewal ? queue.renewals_ : queue.others_),
      start_(std::move(start)),
      is_paused_(std::move(is_paused)) {}

StartQueue::Lane::Place StartQueue::Lane::add(uint64_t id) {
  const auto place = waiting_.insert(waiting_.end(), id);
  resume();
  return place;
}

void StartQueue::Lane::remove(Place place) {
  waiting_.erase(place);
  if (waiting_.empty()) leave();
}

void StartQueue::Lane::resume() {
  if (place_ || waiting_.empty()) return;
  place_ = ready_.insert(ready_.end(), this);
  queue_.schedule();
}

void StartQueue::Lane::leave() {
  if (place_) ready_.erase(*place_);
  place_.reset();
}

void StartQueue::schedule() {
  if (std::exchange(is_scheduled_, true)) return;
  running_ = kj::evalLast([this] { return run(); }).eagerlyEvaluate(nullptr);
}

kj::Promise<void> StartQueue::run() {
  if (std::exchange(turn_, timer_.now()) != timer_.now()) started_ = 0;
  serve(renewals_, kRenewalStartsPerTurn);
  serve(others_, kStartsPerTurn);
  serve(renewals_, kStartsPerTurn);
  is_scheduled_ = !renewals_.empty() || !others_.empty();
  if (!is_scheduled_) return kj::READY_NOW;
  return timer_.afterDelay(0 * kj::MILLISECONDS).then([this] {
    return kj::evalLast([this] { return run(); });
  });
}

// Starts requests until the turn has started `limit` in all.
void StartQueue::serve(std::list<Lane*>& ready, size_t limit) {
  while (!ready.empty() && started_ < limit) {
    Lane& lane = *ready.front();
    if (lane.is_paused_()) {
      lane.leave();
      continue;
    }
    const uint64_t id = lane.waiting_.front();
    ready.splice(ready.end(), ready, ready.begin());
    lane.remove(lane.waiting_.begin());
    ++started_;
    lane.start_(id);
  }
}

}  // namespace holdfast::daemon::http

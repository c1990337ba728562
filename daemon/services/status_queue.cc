#include "daemon/services/status_queue.h"

#include <algorithm>
#include <utility>

#include "lockcore/node/leader_news.h"
#include "rpc/limits.h"

namespace holdfast::daemon {

// One call's entry in the queue. It is owned by the call's promise, which may outlive the queue.
class StatusQueue::Place {
 public:
  Place(kj::PromiseFulfiller<void>& fulfiller, StatusQueue& queue, const Question& question)
      : fulfiller_(fulfiller), queue_(queue), question_(question) {
    if (question.wait == base::Duration{} || has_news()) {
      fall_due(question.now);
    } else {
      const auto longest = base::Duration::from_ms(rpc::kMaxStatusWaitMs);
      enter(queue_.waiting_, question.now + std::min(question.wait, longest));
    }
  }
  ~Place() { leave(); }
  KJ_DISALLOW_COPY(Place);

  bool has_news() const {
    if (question_.is_loss_news) return queue_.news_ != question_.seen_news;
    return node::is_news(queue_.news_, question_.seen_news);
  }
  void fall_due(base::Instant now) {
    enter(queue_.due_, question_.is_urgent ? now - kHeadStart : now);
  }
  void answer() {
    leave();
    fulfiller_.fulfill();
  }
  void leave() {
    if (places_ != nullptr) std::exchange(places_, nullptr)->erase(at_);
  }

 private:
  // The priority of an urgent call is limited, so that urgent calls can't starve the others.
  static constexpr auto kHeadStart = base::Duration::from_ms(1000);

  void enter(Places& places, base::Instant key) {
    leave();
    places_ = &places;
    at_ = places.emplace(key, this);
  }

  kj::PromiseFulfiller<void>& fulfiller_;
  StatusQueue& queue_;
  const Question question_;
  Places* places_ = nullptr;
  Places::iterator at_;
};

StatusQueue::~StatusQueue() {
  for (Places* places : {&waiting_, &due_}) {
    while (!places->empty()) places->begin()->second->leave();
  }
}

kj::Promise<void> StatusQueue::add(const Question& question) {
  if (turn_ == 0) return kj::READY_NOW;
  return kj::newAdaptedPromise<void, Place>(*this, question);
}

bool StatusQueue::run(uint64_t turn, uint64_t news, base::Instant now) {
  if (std::exchange(turn_, turn) != turn) answered_ = 0;
  if (std::exchange(news_, news) != news) {
    for (auto at = waiting_.begin(); at != waiting_.end();) {
      Place& place = *(at++)->second;
      if (place.has_news()) place.fall_due(now);
    }
  }
  while (!waiting_.empty() && waiting_.begin()->first <= now) {
    waiting_.begin()->second->fall_due(now);
  }
  const size_t before = answered_;
  for (; !due_.empty() && answered_ < rpc::kStatusesPerTurn; ++answered_) {
    due_.begin()->second->answer();
  }
  return answered_ != before;
}

base::Instant StatusQueue::next_due() const {
  if (!due_.empty()) return due_.begin()->first;
  return waiting_.empty() ? base::kNever : waiting_.begin()->first;
}

}  // namespace holdfast::daemon

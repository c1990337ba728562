#include "daemon/services/answer_queue.h"

#include <algorithm>
#include <utility>

namespace holdfast::daemon {

std::shared_ptr<AnswerQueue::Lane> AnswerQueue::urgent_lane(
    std::shared_ptr<rpc::ConnectionHandle> connection) {
  auto lane = std::make_shared<Lane>(Lane{std::move(connection)});
  lane->is_urgent = true;
  return lane;
}

bool AnswerQueue::has_room(Lane& lane) const {
  if (std::exchange(lane.turn, turn_) != turn_) lane.built_bytes = 0;
  // A congested connection stops reading requests until its write queue has drained to half the
  // watermark. Build no response above that level, or the connection might never resume reading.
  const size_t queued = lane.connection->queued_bytes();
  return spent_ < kAnswerBudget && lane.connection->open() &&
         queued <= rpc::kWriteWatermarkBytes / 2 &&
         lane.built_bytes + queued < rpc::kWriteWatermarkBytes;
}

void AnswerQueue::build(Lane& lane, const Build& answer) {
  const base::Instant began = rpc::boottime_now();
  lane.built_bytes += answer();
  spent_ = spent_ + (rpc::boottime_now() - began);
}

AnswerQueue::Ticket AnswerQueue::add(const std::shared_ptr<Lane>& lane, Build build) {
  Lanes& lanes = lane->is_urgent ? urgent_ : lanes_;
  if (turn_ == 0 || (lanes_.empty() && urgent_.empty() && has_room(*lane))) {
    this->build(*lane, build);
    return nullptr;
  }
  auto ticket = std::make_shared<Build>(std::move(build));
  if (lane->waiting.empty()) lanes.push_back(lane);
  lane->waiting.push_back(ticket);
  return ticket;
}

bool AnswerQueue::run(uint64_t turn) {
  if (std::exchange(turn_, turn) != turn) spent_ = {};
  const bool has_built = serve(urgent_, kUrgentBudget);
  // Charge urgent work at most kUrgentBudget, so that the other lanes don't starve.
  if (has_built) spent_ = std::min(spent_, kUrgentBudget);
  return serve(lanes_, kAnswerBudget) || has_built;
}

bool AnswerQueue::serve(Lanes& lanes, base::Duration budget) {
  bool has_built = false;
  for (size_t passed = 0; passed < lanes.size() && spent_ < budget;) {
    const std::shared_ptr<Lane> lane = lanes.front();
    lanes.splice(lanes.end(), lanes, lanes.begin());
    const Ticket next = lane->waiting.front().lock();
    if (next != nullptr && !has_room(*lane)) {
      ++passed;
      continue;
    }
    passed = 0;
    lane->waiting.pop_front();
    if (lane->waiting.empty()) lanes.pop_back();
    if (next == nullptr) continue;
    build(*lane, *next);
    has_built = true;
  }
  return has_built;
}

}  // namespace holdfast::daemon

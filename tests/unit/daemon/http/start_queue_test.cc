// The order in which the requests of streams start.
#include "daemon/http/start_queue.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

namespace holdfast::daemon::http {
namespace {

struct Starting {
  using Priority = StartQueue::Priority;

  kj::EventLoop loop;
  kj::WaitScope scope{loop};
  kj::TimerImpl timer{kj::origin<kj::TimePoint>()};
  StartQueue queue{timer};
  std::deque<StartQueue::Lane> lanes;
  std::vector<uint64_t> started;
  bool is_paused = false;

  // All of its requests have the same ID.
  StartQueue::Lane& lane_with(Priority priority, size_t requests, uint64_t id) {
    StartQueue::Lane& lane = lanes.emplace_back(
        queue, priority, [this](uint64_t each) { started.push_back(each); },
        [this] { return is_paused; });
    for (size_t i = 0; i < requests; ++i) lane.add(id);
    return lane;
  }
  std::vector<uint64_t> turn() {
    timer.advanceTo(timer.now() + 1 * kj::MICROSECONDS);
    scope.poll();
    return std::exchange(started, {});
  }
};

}  // namespace

TEST_CASE_FIXTURE(Starting, "starts: streams take turns, after the renewals") {
  lane_with(Priority::kOther, 3, 1);
  lane_with(Priority::kOther, 2, 2);
  lane_with(Priority::kRenewal, 1, 3);
  CHECK(started.empty());
  CHECK(turn() == std::vector<uint64_t>{3, 1, 2, 1, 2, 1});
}

TEST_CASE_FIXTURE(Starting, "starts: a turn has a limit, of which renewals leave a part") {
  lane_with(Priority::kRenewal, 3 * kStartsPerTurn, 1);
  lane_with(Priority::kOther, kStartsPerTurn - kRenewalStartsPerTurn + 1, 2);
  const std::vector<uint64_t> first = turn(), second = turn();
  CHECK(first.size() == kStartsPerTurn);
  CHECK(std::ranges::count(first, 1) == kRenewalStartsPerTurn);
  CHECK(std::ranges::count(second, 1) == kStartsPerTurn - 1);
}

TEST_CASE_FIXTURE(Starting, "starts: the limit includes requests that come later in the turn") {
  StartQueue::Lane& lane = lane_with(Priority::kOther, kStartsPerTurn, 1);
  CHECK(turn().size() == kStartsPerTurn);
  lane.add(2);
  scope.poll();
  CHECK(started.empty());
  CHECK(turn() == std::vector<uint64_t>{2});
}

TEST_CASE_FIXTURE(Starting, "starts: cancelled requests and closed streams cost nothing") {
  StartQueue::Lane& lane = lane_with(Priority::kOther, 0, 1);
  for (size_t i = 0; i < 2 * kStartsPerTurn; ++i) lane.remove(lane.add(1));
  lane.add(2);
  lane_with(Priority::kOther, 5, 3);
  lanes.pop_back();
  CHECK(turn() == std::vector<uint64_t>{2});
}

TEST_CASE_FIXTURE(Starting, "starts: a paused stream starts nothing until it resumes") {
  StartQueue::Lane& lane = lane_with(Priority::kOther, 1, 1);
  is_paused = true;
  CHECK(turn().empty());
  is_paused = false;
  lane.resume();
  CHECK(turn() == std::vector<uint64_t>{1});
}

}  // namespace holdfast::daemon::http

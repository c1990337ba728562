// Status calls that wait for news of the leader, and for their turn.
#include "daemon/services/status_queue.h"

#include <doctest/doctest.h>

#include <vector>

#include "lockcore/node/leader_news.h"
#include "tests/unit/daemon/served_cell.h"

namespace holdfast::daemon {
namespace {

struct WaitingStatuses {
  static constexpr uint64_t kOld = 7, kNew = 8;
  rpc::EventLoop loop;
  std::vector<kj::Promise<void>> calls;  // they outlive the queue
  StatusQueue queue;
  uint64_t turn = 0;
  base::Instant now{5'000'000'000};
  std::vector<size_t> answered;

  WaitingStatuses() { run(kOld); }
  void ask(int64_t wait_ms, bool is_urgent = false) {
    calls.push_back(queue.add({now, base::Duration::from_ms(wait_ms), kOld, is_urgent})
                        .then([this, index = calls.size()] { answered.push_back(index); })
                        .eagerlyEvaluate(nullptr));
  }
  size_t run(uint64_t news) {
    ++turn;
    while (queue.run(turn, news, now)) loop.wait_scope().poll();
    return answered.size();
  }
};

}  // namespace

TEST_CASE_FIXTURE(WaitingStatuses, "statuses: a crowd hears of a new leader in turns") {
  for (size_t i = 0; i < 3 * rpc::kStatusesPerTurn; ++i) ask(1000);
  calls[0] = nullptr;
  CHECK(run(kOld) == 0);
  CHECK(run(node::kNoLeaderNews) == 0);
  CHECK(run(kNew) == rpc::kStatusesPerTurn);
  CHECK(answered.front() == 1);
  CHECK(queue.next_due() <= now);
  ask(0, /*is_urgent=*/true);
  CHECK(run(kNew) == 2 * rpc::kStatusesPerTurn);
  CHECK(answered.at(rpc::kStatusesPerTurn) == calls.size() - 1);
}

TEST_CASE_FIXTURE(WaitingStatuses, "statuses: only a call that asks hears of a leader's loss") {
  ask(1000);
  auto told = queue.add({now, base::Duration::from_ms(1000), kOld, false, /*is_loss_news=*/true});
  CHECK(run(kOld) == 0);
  CHECK(!told.poll(loop.wait_scope()));
  CHECK(run(node::kNoLeaderNews) == 0);
  CHECK(told.poll(loop.wait_scope()));
}

TEST_CASE_FIXTURE(WaitingStatuses, "statuses: a wait has a limit") {
  ask(10 * rpc::kMaxStatusWaitMs);
  now = now + base::Duration::from_ms(rpc::kMaxStatusWaitMs);
  CHECK(queue.next_due() == now);
  CHECK(run(kOld) == 1);
  CHECK(queue.next_due() == base::kNever);
}

TEST_CASE("statuses: a node keeps a few calls of a connection that has seen its news") {
  Directory directory;
  Cell cell(directory.path());
  auto& scope = cell.loop.wait_scope();
  const auto ask = [&](uint64_t seen, uint32_t wait_ms) {
    auto request = cell.cell.statusRequest();
    request.setSeenNews(seen);
    request.setWaitMs(wait_ms);
    return request.send().then([](auto&& results) { return results.getStatus().getLeaderNews(); });
  };
  const base::Instant began = rpc::boottime_now();
  const uint64_t news = ask(node::kNoLeaderNews, 60'000).wait(scope);
  CHECK(news > node::kNoLeaderNews);
  std::vector<kj::Promise<uint64_t>> kept;
  while (kept.size() < rpc::kMaxWaitingStatuses) kept.push_back(ask(news, 60'000));
  CHECK(ask(news, 60'000).wait(scope) == news);
  CHECK_FALSE(kept.back().poll(scope));
  kept.clear();
  scope.poll();
  const base::Instant asked = rpc::boottime_now();
  CHECK(asked - began < base::Duration::from_ms(30'000));
  ask(news, 50).wait(scope);
  CHECK(rpc::boottime_now() - asked >= base::Duration::from_ms(50));
}

}  // namespace holdfast::daemon

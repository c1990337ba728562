// Whose answer is built when.
#include "daemon/services/answer_queue.h"

#include <doctest/doctest.h>

namespace holdfast::daemon {
namespace {

struct StubConnection final : rpc::ConnectionHandle {
  const std::string& peer() const override { return name; }
  bool open() const override { return is_open; }
  size_t queued_bytes() const override { return unsent; }
  size_t partial_bytes() const override { return 0; }
  bool for_peers_only() const override { return false; }
  void admit_peer(rpc::MessageNetwork::OnTold) override {}
  void close(const std::string&) override { is_open = false; }

  std::string name;
  bool is_open = true;
  size_t unsent = 0;
};

struct TwoLanes {
  using Lane = AnswerQueue::Lane;
  std::shared_ptr<StubConnection> of_a = std::make_shared<StubConnection>();
  std::shared_ptr<Lane> a = std::make_shared<Lane>(Lane{of_a});
  std::shared_ptr<Lane> b = std::make_shared<Lane>(Lane{std::make_shared<StubConnection>()});
  AnswerQueue queue;
  uint64_t turn = 0;
  std::vector<AnswerQueue::Ticket> tickets;
  std::string built;

  TwoLanes() { queue.run(++turn); }
  // Each takes all of a turn's time.
  void ask(const std::shared_ptr<Lane>& lane, char name) {
    tickets.push_back(queue.add(lane, [this, name] {
      for (const auto until = rpc::boottime_now() + kAnswerBudget; rpc::boottime_now() < until;) {
      }
      built += name;
      return size_t{1};
    }));
  }
  void run_out() {
    while (queue.run(++turn)) {
    }
  }
};

}  // namespace

TEST_CASE_FIXTURE(TwoLanes, "answers: a turn has a budget, and connections take turns") {
  for (const char name : {'1', '2', '3', '4'}) ask(a, name);
  ask(b, 'b');
  CHECK_FALSE(queue.run(turn));
  CHECK(built == "1");
  CHECK(queue.is_behind());
  run_out();
  CHECK(built == "12b34");
}

TEST_CASE_FIXTURE(TwoLanes, "answers: an urgent one passes those of other lanes") {
  for (const char name : {'1', '2'}) ask(a, name);
  ask(b, 'b');
  ask(AnswerQueue::urgent_lane(of_a), 'u');
  run_out();
  CHECK(built == "1u2b");
}

TEST_CASE_FIXTURE(TwoLanes, "answers: none is built that nobody would take") {
  of_a->unsent = rpc::kWriteWatermarkBytes;
  ask(a, 'a');
  ask(b, 'b');
  run_out();
  CHECK(built == "b");
  CHECK_FALSE(queue.is_behind());

  of_a->unsent = 0;
  std::string expected = "b";
  SUBCASE("it reads again") {
    expected = "ba";
  }
  SUBCASE("its call is dropped") {
    tickets.clear();
  }
  SUBCASE("it is closed") {
    of_a->close("");
  }
  run_out();
  CHECK(built == expected);
}

}  // namespace holdfast::daemon

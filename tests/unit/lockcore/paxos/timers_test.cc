// P7: nodes with different timers, and links that are slower than a node's timers expect.
#include <doctest/doctest.h>

#include <algorithm>
#include <deque>

#include "tests/unit/lockcore/paxos/cell.h"

using namespace holdfast;
using namespace holdfast::paxos;
using namespace holdfast::paxos::test;

namespace {

void restart_with_timers(Cell& cell, uint64_t id, int64_t heartbeat_ms, int64_t election_ms) {
  cell.node(id).options.heartbeat = base::Duration::from_ms(heartbeat_ms);
  cell.node(id).options.election = base::Duration::from_ms(election_ms);
  cell.restart(id);
  cell.settle();
}

// Runs a cell in which each message takes the same time.
class DistantLinks {
 public:
  DistantLinks(Cell& cell, int64_t delay_ms)
      : cell_(cell), delay_(base::Duration::from_ms(delay_ms)) {}

  void set_delay(int64_t ms) { delay_ = base::Duration::from_ms(ms); }
  // The node's messages are lost, but its links stay up.
  void silence(uint64_t id) { silent_ = id; }

  void run(int64_t ms) {
    constexpr int64_t kStepMs = 10;
    for (; ms > 0; ms -= kStepMs) {
      cell_.pass(kStepMs);
      for (; !under_way_.empty() && under_way_.front().first <= cell_.now();
           under_way_.pop_front()) {
        cell_.deliver(under_way_.front().second);
      }
      cell_.tick_due();
      for (uint64_t id = 1; id <= cell_.size(); ++id) cell_.flush(id);
      for (Envelope& sent : std::exchange(cell_.mail, {})) {
        if (sent.from == silent_ || sent.to == silent_) continue;
        under_way_.emplace_back(cell_.now() + delay_, std::move(sent));
      }
    }
  }

 private:
  Cell& cell_;
  base::Duration delay_;
  uint64_t silent_ = 0;
  std::deque<std::pair<base::Instant, Envelope>> under_way_;
};

void check_leads_on(Cell& cell, DistantLinks& links) {
  const uint64_t leader = cell.leader();
  REQUIRE(leader != 0);
  const base::Ballot ballot = cell[leader].ballot();
  links.run(5'000);
  CHECK(cell.leader() == leader);
  CHECK(cell[leader].ballot() == ballot);
  CHECK(cell[leader].confirmed());
}

}  // namespace

TEST_CASE("paxos: a node whose timeout is below a round trip doesn't keep the cell leaderless") {
  Cell cell(3);
  SUBCASE("the others wait long enough") {
    restart_with_timers(cell, 1, 50, 3'000);
    restart_with_timers(cell, 2, 50, 3'000);
  }
  SUBCASE("the others wait long enough, and it waits very little") {
    restart_with_timers(cell, 1, 50, 3'000);
    restart_with_timers(cell, 2, 50, 3'000);
    restart_with_timers(cell, 3, 10, 40);
  }
  DistantLinks links(cell, 400);
  links.run(25'000);
  check_leads_on(cell, links);
}

TEST_CASE("paxos: the first ballot succeeds if round trips jump just before the probe") {
  for (const int64_t delay_ms : {300, 480}) {
    // The leader falls silent at each phase of the ClockQuery rounds.
    for (int64_t silent_at_ms = 1'000; silent_at_ms < 1'500; silent_at_ms += 50) {
      CAPTURE(delay_ms);
      CAPTURE(silent_at_ms);
      Cell cell(3, Cell::Start::kFounded, static_cast<uint64_t>(silent_at_ms));
      cell.elect(1);
      const uint64_t round = cell[1].ballot().round;
      DistantLinks links(cell, 0);
      links.run(silent_at_ms);
      links.silence(1);
      links.run(450);
      links.set_delay(delay_ms);
      links.run(5'000);
      REQUIRE(cell.leader() > 1);
      CHECK(cell[cell.leader()].ballot().round == round + 1);
    }
  }
}

TEST_CASE("paxos: on a fast network a candidate that hears nothing gives up after one timeout") {
  Cell cell(3);
  cell.elect(1);
  DistantLinks links(cell, 0);
  links.run(1'000);
  links.silence(1);
  const auto asks = [&cell](uint64_t id) { return cell[id].role() == Role::kCandidate; };
  for (int step = 0; step < 200 && !asks(2) && !asks(3); ++step) links.run(10);
  const uint64_t candidate = asks(2) ? 2 : 3;
  links.silence(candidate);
  links.run(480);
  CHECK(asks(candidate));
  links.run(40);
  CHECK_FALSE(asks(candidate));
}

TEST_CASE("paxos: followers wait for a leader that beats more slowly than their timeout") {
  Cell cell(3);
  restart_with_timers(cell, 1, 10, 100);
  restart_with_timers(cell, 2, 200, 2'000);
  restart_with_timers(cell, 3, 10, 100);
  cell.elect(2);
  DistantLinks links(cell, 0);
  check_leads_on(cell, links);
  CHECK(cell.leader() == 2);
}

TEST_CASE("paxos: a node that probes takes over at once when its leader hands over") {
  Cell cell(3);
  restart_with_timers(cell, 1, 50, 2'000);
  cell.elect(1);
  cell.ask_to_lead(2);
  REQUIRE(cell[2].role() == Role::kProbing);
  cell.settle();
  Effects fx;
  REQUIRE_FALSE(cell[1].hand_over({2}, cell.now(), fx));
  cell.turn(1);
  cell.deliver_if(is<TakeOver>());
  CHECK(cell[2].role() == Role::kCandidate);
  cell.settle();
  CHECK(cell.leader() == 2);
}

TEST_CASE("paxos: a node that probes ignores the handover of a deposed leader") {
  Cell cell(3);
  cell.elect(1);
  const base::Ballot deposed = cell[1].ballot();
  cell.elect(3);
  cell.ask_to_lead(2);
  cell.say(1, 2, TakeOver{deposed, {1}});
  CHECK(cell[2].role() == Role::kProbing);
}

TEST_CASE("paxos: nodes say when their timers don't fit") {
  Cell cell(3);
  const auto warnings = [&cell] {
    return std::ranges::count_if(cell.node(1).notices, [](const std::string& notice) {
      return notice.starts_with("timers don't fit");
    });
  };
  restart_with_timers(cell, 3, 100, 1'000);
  CHECK(cell[1].timer_trouble() == "");
  CHECK(warnings() == 0);

  restart_with_timers(cell, 3, 50, 3'000);
  CHECK(cell[1].timer_trouble() ==
        "node 1 has --heartbeat 50ms --election 500ms, and node 3 has --heartbeat 50ms "
        "--election 3000ms");
  cell.cut(1, 3);
  CHECK(cell[1].timer_trouble() == "");
  cell.link(1, 3);
  CHECK(warnings() == 1);  // once for each of its processes

  restart_with_timers(cell, 3, 200, 800);
  CHECK(cell[1].timer_trouble() != "");
  CHECK(cell[3].timer_trouble() != "");

  Hello of_older_build = cell[3].hello();
  of_older_build.heartbeat = of_older_build.election = {};
  REQUIRE_FALSE(cell.greet(1, of_older_build));
  CHECK(cell[1].timer_trouble() == "");
}

// Why somebody waits.
#include <algorithm>

#include "tests/unit/lockcore/locks/table_fixture.h"

using namespace holdfast::locks;
using holdfast::base::AgentId;
using holdfast::base::HolderId;
using holdfast::base::LeaseId;
using holdfast::base::Mode;
using holdfast::base::Token;

namespace {

struct ExplainTest : TableFixture {
  TestClient a{*this}, b{*this}, c{*this};
  LeaseId lease_a = a.open(), lease_b = b.open(), lease_c = c.open();
  static constexpr AgentId kAgent{7};

  Token hold(TestClient& client, LeaseId lease, const std::string& lock) {
    return token_of(client.acquire(lease, lock, Mode::kExclusive, ++holder_, false, kAgent));
  }
  void wait(TestClient& client, LeaseId lease, const std::string& lock) {
    REQUIRE_FALSE(client.acquire(lease, lock, Mode::kExclusive, ++holder_, true, kAgent));
  }
  // A `lockctl run` that holds the lock, or waits for it.
  LeaseId job(const std::string& lock, LeaseId caller = {}, Mode mode = Mode::kExclusive) {
    const std::string secret(holdfast::base::kSecretBytes, 's');
    const auto opened = a.send(OpenLease{10'000, 0, secret, {}, false, caller});
    const LeaseId lease = std::get<LeaseOpened>(*opened).lease;
    const auto answer = a.acquire(lease, lock, mode, ++holder_, true, holdfast::base::kScriptAgent);
    REQUIRE((!answer || is<Granted>(answer)));
    return lease;
  }
  // Claims of agents that have nothing else.
  void crowd(const std::string& lock, size_t count, Mode mode = Mode::kExclusive) {
    while (count-- > 0) c.acquire(lease_c, lock, mode, ++holder_);
  }
  // The locks on the way from the blocker with this token back to the client that asks.
  static std::string chain_from(Token token, const Explanation& why) {
    const auto found = std::ranges::find(why.blockers, token, &Blocker::token);
    if (found == why.blockers.end()) return "";
    std::string locks = found->lock;
    for (int i = found->parent; i >= 0; i = why.blockers[i].parent) locks += why.blockers[i].lock;
    return locks;
  }

 private:
  uint64_t holder_ = 0;
};

}  // namespace

TEST_CASE_FIXTURE(ExplainTest, "why: nothing is in the way of a free lock") {
  CHECK(table.explain_lock("x", 10).blockers.empty());
  CHECK(table.explain_lease(lease_a, 10).blockers.empty());
}

TEST_CASE_FIXTURE(ExplainTest, "why: holders come first, then those who wait ahead, in order") {
  const Token token = hold(a, lease_a, "x");
  cell_time_ms += 5;
  wait(b, lease_b, "x");
  wait(c, lease_c, "x");
  const Explanation why = table.explain_lock("x", 10);
  REQUIRE(why.blockers.size() == 3);
  CHECK(why.blockers[0].kind == Blocker::Kind::kHolder);
  CHECK(why.blockers[0].token == token);
  CHECK(why.blockers[0].since_cell_ms == 1000);
  CHECK(why.blockers[1].kind == Blocker::Kind::kWaiter);
  CHECK(why.blockers[1].lease == lease_b);
  CHECK(why.blockers[1].position == 1);
  CHECK(why.blockers[2].position == 2);
  for (const Blocker& blocker : why.blockers) CHECK(blocker.parent == -1);
  CHECK_FALSE(why.truncated);
}

TEST_CASE_FIXTURE(ExplainTest,
                  "why: who holds and waits elsewhere is told with what it waits for") {
  hold(a, lease_a, "x");
  hold(b, lease_b, "y");
  wait(a, lease_a, "y");
  const Explanation why = table.explain_lock("x", 10);
  REQUIRE(why.blockers.size() == 2);
  CHECK(why.blockers[1].lock == "y");
  CHECK(why.blockers[1].lease == lease_b);
  CHECK(why.blockers[1].parent == 0);
  const Explanation of_lease = table.explain_lease(lease_a, 10);
  REQUIRE(of_lease.blockers.size() == 1);
  CHECK(of_lease.blockers[0].lease == lease_b);
  CHECK(of_lease.blockers[0].parent == -1);
}

TEST_CASE_FIXTURE(ExplainTest, "why: only what conflicts is in the way of a waiter") {
  REQUIRE(is<Granted>(a.acquire(lease_a, "x", Mode::kShared)));
  hold(b, lease_b, "y");
  REQUIRE_FALSE(b.acquire(lease_b, "x", Mode::kExclusive, 90, true, kAgent));
  REQUIRE_FALSE(c.acquire(lease_c, "x", Mode::kShared, 91, true, kAgent));
  // The shared waiter is kept waiting by the exclusive one ahead, not by the shared holder.
  const Explanation why = table.explain_lease(lease_c, 10);
  REQUIRE(why.blockers.size() == 2);
  CHECK(why.blockers[0].lease == lease_b);
  CHECK(why.blockers[0].kind == Blocker::Kind::kWaiter);
  // The chain goes on to the holder, which keeps that waiter waiting.
  CHECK(why.blockers[1].lease == lease_a);
  CHECK(why.blockers[1].parent == 0);
}

TEST_CASE_FIXTURE(ExplainTest, "why: who is met again is not told again") {
  // Of three locks that b holds, a waits for two at once.
  hold(b, lease_b, "y");
  hold(b, lease_b, "z");
  REQUIRE_FALSE(
      a.send(Acquire{lease_a, HolderId{50}, kAgent, {{"y"}, {"z"}}, true, ""}).has_value());
  const Explanation why = table.explain_lease(lease_a, 10);
  REQUIRE(why.blockers.size() == 2);
  CHECK_FALSE(why.blockers[0].seen);
  CHECK(why.blockers[1].seen);
}

TEST_CASE_FIXTURE(ExplainTest, "why: a lock-delay is in the way by itself") {
  const auto answer =
      a.send(OpenLease{10'000, 5'000, std::string(holdfast::base::kSecretBytes, 's'), {}});
  const LeaseId careful = std::get<LeaseOpened>(*answer).lease;
  a.acquired(careful, "x");
  expire({careful});
  const Explanation why = table.explain_lock("x", 10);
  REQUIRE(why.blockers.size() == 1);
  CHECK(why.blockers[0].kind == Blocker::Kind::kDelay);
  CHECK(why.blockers[0].until_cell_ms == cell_time_ms + 5'000);
}

TEST_CASE_FIXTURE(ExplainTest, "why: a long answer is cut, and says so") {
  hold(a, lease_a, "x");
  for (uint64_t i = 0; i < 30; ++i) {
    REQUIRE_FALSE(b.acquire(lease_b, "x", Mode::kExclusive, 100 + i).has_value());
  }
  CHECK(table.explain_lock("x", 10).blockers.size() == 10);
  CHECK(table.explain_lock("x", 10).truncated);
  const Explanation why = table.explain_lock("x", 1000);
  CHECK(why.truncated);  // of a queue the front is enough
  CHECK(why.blockers.size() == 21);
}

TEST_CASE_FIXTURE(ExplainTest, "why: queues of any length leave the chain to the culprit") {
  for (const size_t waiters : {20, 21, 300}) {
    CAPTURE(waiters);
    const std::string x = "x" + std::to_string(waiters), y = "y" + x, z = "z" + x;
    TestClient first{*this}, second{*this}, third{*this};
    const LeaseId of_first = first.open(), of_second = second.open();
    hold(first, of_first, x);
    hold(second, of_second, y);
    const Token culprit = hold(third, third.open(), z);
    for (const std::string& lock : {x, y, z}) crowd(lock, waiters);
    wait(first, of_first, y);
    wait(second, of_second, z);
    for (const size_t limit : {3, 200}) {
      CHECK(chain_from(culprit, table.explain_lock(x, limit)) == z + y + x);
      CHECK(chain_from(culprit, table.explain_lease(of_first, limit)) == z + y);
    }
    CHECK(table.explain_lock(x, 200).truncated == (waiters > 20));
  }
}

TEST_CASE_FIXTURE(ExplainTest, "why: a crowd of readers doesn't hide the one that waits") {
  crowd("x", 300, Mode::kShared);
  REQUIRE(is<Granted>(a.acquire(lease_a, "x", Mode::kShared, 900, false, kAgent)));
  const Token culprit = hold(b, lease_b, "y");
  wait(a, lease_a, "y");
  const Explanation why = table.explain_lock("x", 200);
  CHECK(chain_from(culprit, why) == "yx");
  CHECK(why.blockers.size() == 200);
  CHECK(why.truncated);
}

TEST_CASE_FIXTURE(ExplainTest, "why: a job waits for whatever blocks its nested jobs") {
  const Token culprit = hold(b, lease_b, "z");
  job("z", job("y"));
  const LeaseId outer = job("x");
  const LeaseId middle = job("free", outer);
  CHECK(table.explain_lock("x", 10).blockers.size() == 1);
  CHECK(table.explain_lease(outer, 10).blockers.empty());

  job("y", middle);
  CHECK(chain_from(culprit, table.explain_lock("x", 10)) == "zyx");
  CHECK(chain_from(culprit, table.explain_lease(outer, 10)) == "zy");
  CHECK_FALSE(table.explain_lock("x", 10).truncated);
}

TEST_CASE_FIXTURE(ExplainTest, "why: the chain of nested jobs is listed, unless it is too long") {
  hold(b, lease_b, "y");
  const LeaseId middle = job("middle", job("x"));
  const LeaseId inner = job("y", middle);
  const Explanation why = table.explain_lock("x", 10);
  CHECK(why.blockers.at(0).chain == -1);
  const auto& chain = why.chains.at(why.blockers.at(1).chain);
  REQUIRE(chain.size() == 2);
  CHECK((chain[0].lease == middle && chain[0].lock == "middle"));
  CHECK((chain[1].lease == inner && chain[1].lock == "y"));

  LeaseId deepest = job("deep");
  for (int i = 0; i < 200; ++i) deepest = job("step" + std::to_string(i), deepest);
  job("y", deepest);
  const Explanation deep = table.explain_lock("deep", 10);
  CHECK(deep.blockers.at(1).lock == "y");
  CHECK(deep.chains.empty());
}

TEST_CASE_FIXTURE(ExplainTest, "why: a nested job doesn't wait for what blocks its caller") {
  hold(b, lease_b, "y");
  const LeaseId outer = job("x");
  job("inner", outer);
  job("y", outer);
  CHECK(table.explain_lock("inner", 10).blockers.size() == 1);
}

TEST_CASE_FIXTURE(ExplainTest, "why: nested jobs that wait for one lock don't hide another lock") {
  hold(b, lease_b, "y");
  const Token culprit = hold(c, lease_c, "z");
  const LeaseId outer = job("x");
  for (int i = 0; i < 50; ++i) job("y", outer);
  job("z", outer);
  const Explanation why = table.explain_lock("x", 10);
  CHECK(why.blockers.size() == 3);
  CHECK(chain_from(culprit, why) == "zx");
}

TEST_CASE_FIXTURE(ExplainTest, "why: a crowd of readers doesn't hide one whose nested job waits") {
  crowd("x", 300, Mode::kShared);
  const Token culprit = hold(b, lease_b, "y");
  job("y", job("x", {}, Mode::kShared));
  CHECK(chain_from(culprit, table.explain_lock("x", 200)) == "yx");
}

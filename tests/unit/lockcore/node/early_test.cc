// What a leader tells about an acquire before its reply, and A8 for an acquire that is sent before
// its renewal is confirmed.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;

namespace {

// The lease holds "x", and its owner may use "x" and "y".
struct HolderUnderRules {
  HolderUnderRules() : bench(3), first(bench.elect()) {
    admin = register_as(root);
    bench.run(first, by_admin(locks::SetRule{{"", "app"}, base::Right::kUse}));
    bench.run(first, by_admin(locks::EnableRules{}));
    client = register_as(app);
    const auto opened = bench.run(first, by_app(locks::OpenLease{50'000, 0, "0123456789abcdef"}));
    lease = std::get<locks::LeaseOpened>(opened).lease;
    REQUIRE(std::holds_alternative<locks::Granted>(bench.run(first, by_app(acquire(lease, "x")))));
  }
  base::ClientId register_as(const base::Principal& who) {
    const locks::Answer answer = bench.run(first, {{}, locks::RegisterClient{}, who});
    return std::get<locks::ClientRegistered>(answer).client;
  }
  locks::Command by_admin(locks::Body body) {
    return {{admin, ++number, 1, {}}, std::move(body), root};
  }
  locks::Command by_app(locks::Body body) {
    return {{client, ++number, 1, {}}, std::move(body), app};
  }
  locks::Command revocation() { return by_admin(locks::SetRule{{"x", "app"}, base::Right::kRead}); }
  locks::Command acquire_y(bool is_early = true) {
    locks::Command command = by_app(acquire(lease, "y", 2));
    command.is_early = is_early;
    return command;
  }

  void cut_off(uint32_t node) {
    bench.lost = [node](uint32_t from, uint32_t to, const auto&) {
      return from == node || to == node;
    };
  }
  uint32_t elect_without(uint32_t node) {
    cut_off(node);
    for (int tries = 0; tries < 1'000; ++tries) {
      for (uint32_t i = 0; i < 3; ++i) {
        if (i != node && bench.node(i).active()) return i;
      }
      bench.pass_ms(10);
    }
    FAIL("nobody is elected");
    return node;
  }
  void propose_slots(int count) {
    for (int i = 0; i < count; ++i) {
      bench.command(first, {{}, locks::RegisterClient{}, root});
      bench.settle();
    }
  }
  bool is_turned_down(ClientRef ref) const {
    const auto found = bench.answers.commands.find(ref);
    if (found == bench.answers.commands.end()) return false;
    const auto* error = std::get_if<base::Error>(&found->second);
    return error != nullptr && error->code == base::ErrorCode::kUnavailable;
  }

  // The first leader hears nothing while it proposes, so it makes no difference that the test
  // revokes the right afterwards: the acquire might as well have begun after the revocation.
  bool is_granted_after_recovery(int slots_before, bool is_early) {
    cut_off(first);
    propose_slots(slots_before);
    bench.command(first, acquire_y(is_early));
    bench.settle();
    const uint32_t second = elect_without(first);
    REQUIRE(std::holds_alternative<locks::Done>(bench.run(second, revocation())));
    const uint32_t third = elect_without(second);
    REQUIRE(bench.node(third).table().refuse_renewal(lease, app));
    return bench.node(third).table().is_held("y");
  }

  const base::Principal root{.name = "unix:root", .local_admin = true}, app{.name = "app"};
  Bench bench;
  const uint32_t first;
  base::ClientId admin, client;
  base::LeaseId lease;
  uint64_t number = 0;
};

}  // namespace

TEST_CASE("early: a deposed leader's acquire isn't recovered behind a revocation") {
  for (int slots_before = 0; slots_before <= 3; ++slots_before) {
    CAPTURE(slots_before);
    CHECK_FALSE(HolderUnderRules().is_granted_after_recovery(slots_before, true));
    // This shows that the schedule does recover the later slots.
    CHECK(HolderUnderRules().is_granted_after_recovery(slots_before, false) == (slots_before >= 2));
  }
}

TEST_CASE("early: an acquire is proposed behind one unapplied slot, and not behind two") {
  for (int slots_before = 0; slots_before <= 2; ++slots_before) {
    CAPTURE(slots_before);
    HolderUnderRules cell;
    cell.cut_off(cell.first);
    cell.propose_slots(slots_before);
    CHECK(cell.bench.node(cell.first).takes_early_acquires() == (slots_before < 2));
    CHECK_FALSE(cell.bench.node((cell.first + 1) % 3).takes_early_acquires());
    const ClientRef early = cell.bench.command(cell.first, cell.acquire_y());
    cell.bench.command(cell.first, cell.by_app(acquire(cell.lease, "z", 3)));
    cell.bench.settle();
    CHECK(cell.is_turned_down(early) == (slots_before == 2));
    cell.cut_off(3);  // nobody
    cell.bench.pass_ms(2'000);
    CHECK(cell.bench.node(cell.first).table().is_held("y") == (slots_before < 2));
    CHECK(cell.bench.node(cell.first).table().is_held("z"));
  }
}

TEST_CASE_FIXTURE(HolderUnderRules, "early: a lease with a forbidden hold gets no further lock") {
  bench.run(first, revocation());
  locks::Command command = acquire_y();
  const ClientRef early = bench.command(first, command);
  command.is_early = false;
  const ClientRef joined = bench.command(first, command);
  bench.settle();
  CHECK(is_turned_down(early));
  CHECK(is_turned_down(joined));
  CHECK_FALSE(bench.node(first).table().is_held("y"));
}

TEST_CASE_FIXTURE(HolderUnderRules, "queued: a call is told once its command has its place") {
  const ClientRef granted = bench.command(first, acquire_y(false));
  locks::Acquire second = acquire(lease, "x", 3);
  second.wait = true;
  second.agent = {};
  const locks::Command command = by_app(second);
  const ClientRef waiting = bench.command(first, command);
  const ClientRef joined = bench.command(first, command);
  bench.turn(first);
  CHECK(bench.answers.queued.empty());
  bench.settle();
  CHECK(bench.answers.commands.contains(granted));
  CHECK(bench.answers.queued == std::set{waiting, joined});

  locks::Command of_stranger = command;
  of_stranger.by = {.name = "other"};
  bench.command(first, of_stranger);
  const ClientRef retry = bench.command(first, command);
  bench.settle();
  CHECK(bench.answers.queued == std::set{waiting, joined, retry});
}

// A6: a command that is refused does nothing to the lease that it names, even while it is under
// way.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/node/bench.h"

using namespace holdfast;
using namespace holdfast::node;
using namespace holdfast::node::test;

namespace {

struct GuestAndOwner {
  explicit GuestAndOwner(base::FeatureLevel level = base::kFeatureLevel) : bench(1, {level}) {
    bench.elect();
    const base::ClientId admin = register_as(root);
    bench.run(0, by(root, admin, locks::SetRule{{"sandbox/", "guest"}, base::Right::kUse}));
    bench.run(0, by(root, admin, locks::SetRule{{"", "former"}, base::Right::kAdmin}));
    bench.run(0, by(root, admin, locks::EnableRules{}));
    const auto opened =
        bench.run(0, by(root, admin, locks::OpenLease{1'000, 0, "0123456789abcdef"}));
    lease = std::get<locks::LeaseOpened>(opened).lease;
  }
  base::ClientId register_as(const base::Principal& who) {
    const locks::Answer answer = bench.run(0, {{}, locks::RegisterClient{}, who});
    return std::get<locks::ClientRegistered>(answer).client;
  }
  locks::Command by(const base::Principal& who, base::ClientId client, locks::Body body) {
    return {{client, ++number, 1, {}}, std::move(body), who};
  }
  // It stays under way until the disk goes on.
  ClientRef begin_close(const base::Principal& who) {
    const base::ClientId client = register_as(who);
    bench.disk_stalled[0] = true;
    const ClientRef ref = bench.command(0, by(who, client, locks::CloseLease{lease, {}}));
    bench.settle();
    return ref;
  }
  base::ErrorCode refusal_of(ClientRef ref) {
    bench.disk_stalled[0] = false;
    bench.settle();
    return std::get<base::Error>(bench.answers.commands.at(ref)).code;
  }

  const base::Principal root{.name = "unix:root", .local_admin = true}, guest{.name = "guest"};
  Bench bench;
  base::LeaseId lease;
  uint64_t number = 0;
};

}  // namespace

TEST_CASE_FIXTURE(GuestAndOwner, "refused: a guest's close doesn't hold back the owner's renewal") {
  const ClientRef close = begin_close(guest);
  const ClientRef renewal = bench.renew(0, {lease}, root);
  bench.settle();
  REQUIRE(bench.answers.renewals.contains(renewal));
  CHECK(bench.answers.renewals.at(renewal).leases == std::vector{Renewal::kAlive});
  CHECK(refusal_of(close) == base::ErrorCode::kPermissionDenied);
}

TEST_CASE_FIXTURE(GuestAndOwner, "refused: guests' closes don't keep a dead lease alive") {
  const base::ClientId client = register_as(guest);
  for (int round = 0; round < 12; ++round) {
    bench.disk_stalled[0] = true;
    bench.command(0, by(guest, client, locks::CloseLease{lease, {}}));
    bench.pass_ms(100);
    bench.disk_stalled[0] = false;
    bench.settle();
  }
  CHECK(bench.node(0).table().lease(lease) == nullptr);
}

TEST_CASE("refused: an expired administrator neither closes nor renews another name's lease") {
  for (const base::FeatureLevel level : {base::kRulesLevel, base::kFeatureLevel}) {
    CAPTURE(level.value);
    GuestAndOwner cell(level);
    const base::Principal former{.name = "former", .certificate = "cert:1", .expired = true};
    CHECK(cell.refusal_of(cell.begin_close(former)) == base::ErrorCode::kUnauthenticated);
    const ClientRef renewal = cell.bench.renew(0, {cell.lease}, former);
    cell.bench.settle();
    CHECK(cell.bench.answers.renewals.at(renewal).leases == std::vector{Renewal::kRefused});
    CHECK(cell.bench.node(0).table().lease(cell.lease) != nullptr);
  }
}

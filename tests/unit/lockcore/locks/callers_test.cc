// Jobs that start jobs: a caller waits for what it called, and the deadlock search knows it.
#include <doctest/doctest.h>

#include "tests/unit/lockcore/locks/table_fixture.h"

namespace holdfast::locks {
namespace {

struct Jobs {
  TableFixture cell;
  TestClient client{cell};

  base::LeaseId job(base::LeaseId caller = {}) {
    const OpenLease open{10'000, 0, std::string(base::kSecretBytes, 's'), {}, false, caller};
    return std::get<LeaseOpened>(*client.send(open)).lease;
  }
  // nullopt: it waits.
  std::optional<Answer> ask(base::LeaseId lease, const LockRequest& lock) {
    return client.send(Acquire{lease, {1}, base::kScriptAgent, {lock}, true, ""});
  }
  base::LeaseId holder_of(const LockRequest& lock, base::LeaseId caller = {}) {
    const base::LeaseId lease = job(caller);
    REQUIRE(is<Granted>(ask(lease, lock)));
    return lease;
  }
};

}  // namespace

TEST_CASE_FIXTURE(Jobs, "callers: a job is refused the lock of its caller, or of that one's") {
  const base::LeaseId outer = holder_of({"a"});
  const base::LeaseId middle = holder_of({"b"}, outer);
  REQUIRE_FALSE(cell.table.restore(cell.table.rows()));  // a restart forgets no caller

  const auto refused = ask(job(middle), {"a"});
  CHECK(code_of(refused) == base::ErrorCode::kDeadlock);
  CHECK(message_of(refused).ends_with("that job started the one that asks, and waits for its end"));
  CHECK_FALSE(ask(job(), {"a"}).has_value());
}

TEST_CASE_FIXTURE(Jobs, "callers: of two jobs that call crosswise the second is refused") {
  const base::LeaseId one = holder_of({"a"});
  const base::LeaseId other = holder_of({"b"});
  CHECK_FALSE(ask(job(one), {"b"}).has_value());
  CHECK(code_of(ask(job(other), {"a"})) == base::ErrorCode::kDeadlock);
}

TEST_CASE_FIXTURE(Jobs, "callers: jobs of one caller wait for each other") {
  const base::LeaseId outer = holder_of({"a"});
  holder_of({"b"}, outer);
  CHECK_FALSE(ask(job(outer), {"b"}).has_value());
}

TEST_CASE_FIXTURE(Jobs, "callers: a permit of the caller's is a deadlock only if it is needed") {
  const LockRequest permit{"permits", base::Mode::kExclusive, 1, 2, base::LockKind::kSemaphore};
  const base::LeaseId one = holder_of(permit);
  const base::LeaseId other = holder_of(permit);
  CHECK_FALSE(ask(job(one), permit).has_value());
  CHECK(code_of(ask(job(other), permit)) == base::ErrorCode::kDeadlock);
}

TEST_CASE_FIXTURE(Jobs, "callers: a job whose caller has ended keeps nobody waiting") {
  const base::LeaseId outer = holder_of({"a"});
  const base::LeaseId middle = job(outer);
  const base::LeaseId inner = job(middle);
  client.send(CloseLease{middle});
  CHECK_FALSE(ask(inner, {"a"}).has_value());
}

TEST_CASE("losses: a lease counts the holds that others have ended, from feature level 3 on") {
  TableFixture cell;
  TestClient owner(cell), other(cell);
  const base::LeaseId lease = owner.open();
  const auto force = [&] {
    REQUIRE(is<Done>(other.send(ForceRelease{"a", owner.acquired(lease, "a"), "why", ""})));
  };
  owner.release(lease, "a", owner.acquired(lease, "a"));
  cell.level = {2};
  force();
  CHECK(cell.table.lease(lease)->losses == 0);

  cell.level = {3};
  force();
  other.release(lease, "a", owner.acquired(lease, "a"));
  CHECK(cell.table.lease(lease)->losses == 2);
}

}  // namespace holdfast::locks

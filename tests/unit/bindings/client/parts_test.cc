// The parts of the client's core, each by itself. Waits and Holds are tested through a whole Core.
#include <doctest/doctest.h>

#include "bindings/cpp/src/core/outbox.h"
#include "bindings/cpp/src/core/sessions.h"

namespace holdfast::client {

namespace {

constexpr base::Instant at_ms(int64_t ms) {
  return base::Instant{} + base::Duration::from_ms(ms);
}

}  // namespace

TEST_CASE("calls: a slot is reused only in a later event, and an id never is") {
  Calls calls;
  Op& first = calls.make(OpKind::kRead, 1, at_ms(10));
  const CallId id = first.id;
  calls.remove(first);
  CHECK(&calls.make(OpKind::kRead, 2, base::kNever) != &first);
  calls.recycle();
  Op& third = calls.make(OpKind::kRenew, 3, base::kNever);
  CHECK(&third == &first);
  CHECK(calls.find(id) == nullptr);
  CHECK(calls.find(third.id) == &third);
  CHECK(calls.count(OpKind::kRead) == 1);
  CHECK(calls.next_timer() == base::kNever);
  calls.check_invariants();
}

TEST_CASE("calls: an op is due at its deadline or at its resending, whichever comes first") {
  Calls calls;
  Op& op = calls.make(OpKind::kRead, 1, at_ms(50));
  calls.set_resend(op, at_ms(20));
  CHECK(calls.due(at_ms(19)) == nullptr);
  CHECK(calls.due(at_ms(20)) == &op);
  calls.set_resend(op, base::kNever);
  CHECK(calls.next_timer() == at_ms(50));
  calls.check_invariants();
}

TEST_CASE("numbers: what a command told is told again if the cell has not applied it") {
  Numbers numbers;
  numbers.set_client({7});
  locks::OpId waiting, answered, refused, applied, last;
  numbers.give(waiting);
  numbers.give(answered);
  numbers.settle(answered, /*heard=*/true);
  numbers.give(refused);
  CHECK(refused.answered == std::vector<uint64_t>{2});
  numbers.settle(refused, /*heard=*/false);
  numbers.check_invariants();
  numbers.give(applied);
  CHECK(applied.answered == std::vector<uint64_t>{3, 2});
  numbers.settle(applied, /*heard=*/true);
  numbers.give(last);
  CHECK(last.answered == std::vector<uint64_t>{4});
  CHECK(last.lowest_unanswered == waiting.number);
}

TEST_CASE("outbox: a mutation waits for the client's id, and a release overtakes an acquire") {
  base::Random random(1);
  Router router({"a:1"}, random);
  Calls calls;
  Numbers numbers;
  Lifeline lifeline(router);
  Outbox outbox(calls, numbers, router, lifeline);
  Op& acquire = calls.make(OpKind::kAcquire, 1, base::kNever);
  Op& release = calls.make(OpKind::kRelease, 2, base::kNever);
  outbox.submit(acquire);
  outbox.submit(release);
  Effects fx;
  outbox.send_to_leader(at_ms(1), fx);
  CHECK(fx.sends.empty());
  numbers.set_client({7});
  outbox.send_to_leader(at_ms(2), fx);
  CHECK(release.number() == 1);
  CHECK(acquire.number() == 2);
  outbox.check_invariants();
}

TEST_CASE("sessions: an ended session stays known until its last user lets go") {
  Sessions sessions;
  Session& session = sessions.add({{500}, 3000, "secret"}, at_ms(0), /*by_hand=*/false, at_ms(5));
  const SessionId id = session.id;
  CHECK(sessions.next_due() == at_ms(1000));
  sessions.retain(id);
  sessions.end(session);
  CHECK(sessions.find_alive(id) == nullptr);
  CHECK(sessions.find(id) == &session);
  CHECK(sessions.next_due() == base::kNever);
  sessions.check_invariants();
  sessions.let_go(id);
  CHECK(sessions.find(id) == nullptr);
}

TEST_CASE("router: it follows the node that says that it leads, until the connection ends") {
  base::Random random(1);
  Router router({"a:1"}, random);
  Effects fx;
  router.seek(at_ms(1), fx);
  const ConnectionId connection = fx.connects.at(0).connection;
  router.on_connected(connection, at_ms(2));
  CHECK(router.take_questions().size() == 1);
  CHECK(router.take_questions().empty());
  router.on_status({0}, {.cell = 1, .active = true}, {}, at_ms(3), fx);
  CHECK(!router.choose_cell(/*has_leases=*/false, {}, {}, at_ms(3)));
  CHECK(router.leader() == connection);
  router.check_invariants();
  router.on_disconnected(connection, "cut", at_ms(4));
  CHECK(router.leader() == 0);
  router.check_invariants();
}

}  // namespace holdfast::client

#include "bindings/cpp/src/core/handlers/stopping.h"

#include <algorithm>

#include "bindings/cpp/src/core/handlers/acquiring.h"
#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/sending.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::stopping {

constexpr base::Duration kGoodbyeWait = base::Duration::from_ms(200);

std::vector<OpenSession> end_calls(CoreState& s, Effects& fx) {
  const Failure closed = cell_closed();
  std::vector<SessionId> being_adopted;
  s.calls.for_each([&](Op& op) {
    if (op.ref == 0) return;
    if (op.find<Opening>()) return leasing::give_up_open(s, op, closed, fx);
    if (op.kind == OpKind::kAdopted) being_adopted.push_back(op.session);
    const bool waits_in_session = op.session != 0 && op.may_queue();
    complete(op, waits_in_session ? Failure{Code::lease_lost, closed.message} : closed, fx);
    if (op.kind == OpKind::kClose && is_owed(op)) {
      return;  // let the close finish, like those of the sessions that are still open
    } else if (op.attempts == 0 || !op.is_mutation()) {
      s.finish(op, fx);
    } else if (op.kind == OpKind::kAcquire && op.session == 0 && !op.is_given_up()) {
      s.calls.set_deadline(op, base::kNever);
      acquiring::give_up(s, op, {closed});
    }
  });
  s.surveys.fail_all(closed, fx);
  std::vector<OpenSession> open;
  s.sessions.for_each_alive([&](const Session& session) {
    // G4: don't close a lease that is being adopted, because its former owner may still rely on it.
    const bool is_early = std::ranges::find(being_adopted, session.id) != being_adopted.end();
    open.push_back({session.id, !is_early || HF_MUTANT(adopted_closed_early)});
  });
  return open;
}

void step(CoreState& s, Effects& fx) {
  if (s.stop.until == base::kNever) return;
  const size_t unimportant = s.calls.count(OpKind::kQuestion) + s.calls.count(OpKind::kRenew) +
                             s.calls.count(OpKind::kCheck);
  if (s.now < s.stop.until) {
    if (s.calls.size() > unimportant) return;
    if (!s.stop.said_goodbye && s.numbers.client() && s.router.leader() != 0) {
      s.stop.said_goodbye = true;
      s.stop.until = std::min(s.stop.until, s.now + kGoodbyeWait);
      s.submit(OpKind::kForget, 0, 0, base::kNever, locks::ForgetClient{});
      return sending::send_queued(s, fx);
    }
  }
  s.stop.is_over = true;
  s.router.close_all(fx);
  s.lifeline.close(s.now, fx);
  fx.shut_down = true;
}

}  // namespace holdfast::client::stopping

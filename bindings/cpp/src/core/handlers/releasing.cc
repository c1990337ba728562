#include "bindings/cpp/src/core/handlers/releasing.h"

#include "bindings/cpp/src/core/handlers/acquiring.h"
#include "bindings/cpp/src/core/handlers/leasing.h"

namespace holdfast::client::releasing {

void release(CoreState& s, Ref ref, Hold& hold, base::Instant asked_at, Effects& fx) {
  if (auto failure = s.holds.release(hold, asked_at, fx)) {
    fx.complete(std::exchange(ref, 0), std::move(*failure));
  }
  if (s.holds.keeps(hold)) give_back(s, ref, hold, fx);
}

void give_back(CoreState& s, Ref ref, Hold& hold, Effects& fx) {
  const Session& session = *s.sessions.find(hold.session());
  if (const CallId conversion = s.holds.give_back(hold, ref)) {
    Op& op = *s.calls.find(conversion);
    s.waits.begin_giving_up(
        op, {.lease = session.lease, .agent = hold.agent_at_cell(), .locks = {{hold.facts.lock}}});
    return acquiring::cancel(s, op, fx);
  }
  Op& op =
      submit(s, ref, session.id,
             {session.lease, hold.facts.lock, hold.token(), hold.is_overdue(), session.end_note});
  op.is_of_lost_hold = hold.loss().has_value();
}

void release_converted(CoreState& s, Effects& fx) {
  const Holds::Releases releases = s.holds.take_converted();
  for (const auto& [hold, ref] : releases) {
    if (s.holds.keeps(*hold)) {
      give_back(s, ref, *hold, fx);
    } else if (ref != 0) {  // its session has ended in this event
      fx.complete(ref, *s.holds.release(*hold, {}, fx));
    }
  }
  if (!releases.empty()) s.waits.submit_settled();
}

// G12: if the session rides out outages, so does the release, which reports if the lock was lost.
Op& submit(CoreState& s, Ref ref, SessionId id, locks::Release body) {
  const Session* session = s.sessions.find(id);
  const bool rides_out = session != nullptr && session->ride_out.ns > 0;
  const base::Instant until =
      rides_out ? s.timeout() + session->ttl + session->ride_out : s.timeout();
  return s.submit(OpKind::kRelease, ref, id, ref != 0 ? until : base::kNever, std::move(body));
}

void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  const bool is_lease_over = error.code == base::ErrorCode::kLeaseNotFound;
  if (is_lease_over) {
    leasing::lose(s, op.session, {Code::lease_lost, error.message, error.detail}, fx);
  }
  if (op.is_given_up()) return acquiring::on_given_back(s, op, fx);
  const Session* session = s.sessions.find(op.session);
  if (session == nullptr || (!is_lease_over && error.code != base::ErrorCode::kNotHeld)) {
    return s.conclude(op, to_failure(error), fx);
  }
  // A lease that is gone before the session's deadline was either closed, which released the lock,
  // or adopted, in which case the lock is still held.
  const bool is_adopted = detail_of(error, "adopted").has_value();
  if (is_lease_over && s.now < session->deadline && !is_adopted) return s.conclude(op, Done{}, fx);
  // The hold is gone, and the core never releases a grant twice, so the lock must have been lost.
  const auto& release = op.body<locks::Release>();
  if (is_lease_over) return s.conclude(op, lock_lost(release.lock, error.message), fx);
  if (!op.is_of_lost_hold)
    fx.log(LogLevel::warning, loss_record(release.lock, release.token, kByForce));
  s.conclude(op, lock_lost(release.lock, kByForce), fx);
}

}  // namespace holdfast::client::releasing

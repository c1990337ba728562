#include "bindings/cpp/src/core/handlers/renewing.h"

#include <algorithm>

#include "bindings/cpp/src/core/handlers/leasing.h"
#include "bindings/cpp/src/core/handlers/reporting.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::renewing {

namespace {

// An unanswered renewal makes the router ping after the TTL divided by this, or at most kPatience.
constexpr int64_t kPatienceParts = 8;
constexpr base::Duration kMinPatience = base::Duration::from_ms(50);

void renew_session(CoreState& s, Ref ref, const Session& session, base::Instant deadline) {
  Op& op = s.submit(OpKind::kRenew, ref, session.id, deadline,
                    RenewRequest{{session.lease}, s.numbers.client()});
  op.context = Renewal{{session.id}};
}

void check_holds(CoreState& s, Request question, Check check) {
  if (check.doubts.empty()) return;
  Op& op = s.submit(OpKind::kCheck, 0, 0, s.timeout(), std::move(question));
  op.context = std::move(check);
}

// Returns whether the deadline moved.
bool count_renewal(CoreState& s, Session& session, base::Instant sent, Effects& fx) {
  const bool was_overdue = session.jeopardy_told;
  if (!s.sessions.on_renewed(session, sent, s.now)) return false;
  if (was_overdue) reporting::on_recovered(s, session, fx);
  return true;
}

// Extends a session whose lease, entry `i` of the response, is reported as alive.
void extend(CoreState& s, Session& session, const RenewResponse& response, size_t i,
            base::Instant sent, Effects& fx) {
  HoldCounts counts;
  if (i < response.holds.size()) counts.holds = response.holds[i];
  if (i < response.losses.size()) counts.losses = response.losses[i];
  session.losses = std::max(session.losses, counts.losses);
  Check open{s.holds.doubts(session.id, counts, sent)};
  const auto check = [&] { check_holds(s, LeaseRequest{session.lease}, std::move(open)); };
  // G12: a hold may have been released by force during the suspension, and have a new holder. It
  // must not appear held while that is checked, so only a later renewal resumes the session.
  const bool was_suspended = session.is_suspended;
  if (was_suspended && !s.holds.all_stand(session.id, counts) && !HF_MUTANT(resumed_unchecked)) {
    return check();
  }
  // L7: if a hold was released by force, its wait is already running, so its deadline must not be
  // extended. The renewal therefore counts only after the holds have been checked.
  if (!was_suspended && !open.doubts.empty() && !HF_MUTANT(doubted_hold_renewed)) {
    open.renewal = sent;
    return check();
  }
  if (!count_renewal(s, session, sent, fx)) return;
  // A7: the lease predates authentication. Attach our identity, using the lease's secret as proof.
  const bool is_unnamed = i < response.unnamed.size() && response.unnamed[i];
  if (is_unnamed && s.sessions.begin_claim(session, s.now, s.timeout())) {
    s.submit(OpKind::kCommand, 0, session.id, s.timeout(),
             locks::ClaimLease{session.lease, session.secret});
  }
  fx.session_events.push_back({session.id, DeadlineMoved{session.deadline}});
  if (was_suspended) fx.session_events.push_back({session.id, Resumed{}});
  check();
}

// Counts a renewal that extend() deferred, if no hold is in doubt any more. Otherwise, `retries`
// renews again at once, so that checking a lease with very many holds doesn't outlast it.
void extend_checked(CoreState& s, const Check& check, bool retries, Effects& fx) {
  const Doubt& first = check.doubts.front();
  Session* session = s.sessions.find_alive(first.hold->session());
  if (!check.renewal || session == nullptr || session->is_suspended) return;
  if (!s.holds.doubts(session->id, {{}, first.losses}, *check.renewal).empty()) {
    if (retries) s.sessions.on_unanswered(*session, s.now);
    return;
  }
  if (!count_renewal(s, *session, *check.renewal, fx)) return;
  fx.session_events.push_back({session->id, DeadlineMoved{session->deadline}});
}

}  // namespace

void renew(CoreState& s, Ref ref, const LeaseName& name, Effects& fx) {
  if (name.session == 0) {
    s.submit(OpKind::kRenew, ref, 0, s.timeout(), RenewRequest{{name.lease}, {}});
  } else if (const Session* session = s.living(name.session, ref, fx)) {
    renew_session(s, ref, *session, s.timeout());
  }
}

void renew_all(CoreState& s, Ref ref, Effects& fx) {
  if (s.sessions.alive() == 0) return fx.complete(ref, Done{});
  Sessions::Batch batch = s.sessions.take_turn(s.now);
  Op& op = s.submit(OpKind::kRenew, ref, 0, s.timeout(),
                    RenewRequest{std::move(batch.leases), s.numbers.client()});
  op.context = Renewal{std::move(batch.sessions)};
}

void renew_due(CoreState& s, Effects& fx) {
  while (s.sessions.next_due() <= s.now && s.lifeline.route() != 0) {
    Sessions::Batch batch = s.sessions.take_due(s.now);
    const auto patience = std::clamp(batch.least_ttl / kPatienceParts, kMinPatience, kPatience);
    const auto send = [&](Sessions::Batch sent, ConnectionId connection) {
      // Wait for the response as long as the longest TTL, because until then it may save a lease.
      Op& op = s.make(OpKind::kRenew, 0, 0, s.now + s.sessions.longest_ttl());
      op.request = RenewRequest{std::move(sent.leases), s.numbers.client()};
      op.context = Renewal{std::move(sent.sessions)};
      s.outbox.transmit(op, connection, patience, s.now, fx);
    };
    // Any connection may have died silently. So also renew on the leader's main connection if the
    // lifeline is late, and on an overdue lifeline that was kept open.
    const ConnectionId leader = s.router.presumed_leader();
    if (leader != 0 && s.lifeline.is_late(patience, s.now)) send(batch, leader);
    if (s.lifeline.kept() != 0) send(batch, s.lifeline.kept());
    send(std::move(batch), s.lifeline.route());
  }
}

void on_renewed(CoreState& s, Op& op, const RenewResponse& response, base::Instant sent,
                Effects& fx) {
  const Renewal* renewal = op.find<Renewal>();
  if (renewal == nullptr) {  // of a bare lease
    if (response.has_one_alive()) return s.conclude(op, Renewed{{}, sent}, fx);
    if (response.refusal) return s.conclude(op, to_failure(*response.refusal), fx);
    return s.conclude(op,
                      Failure{Code::lease_not_found,
                              "the lease is not there any more (it expired or was closed)"},
                      fx);
  }
  for (size_t i = 0; i < renewal->sessions.size(); ++i) {
    Session* session = s.sessions.find_alive(renewal->sessions[i]);
    if (session == nullptr) continue;
    if (i >= response.alive.size()) {
      s.sessions.on_unanswered(*session, s.now + kRefusedPause);
    } else if (response.alive[i]) {
      extend(s, *session, response, i, sent, fx);
    } else {
      const std::string why =
          response.refusal
              ? "the cell refuses to renew the lease: " + response.refusal->message
              : "the cell says that the lease is not there any more (it expired or was closed)";
      leasing::lose(s, session->id, {Code::lease_lost, why}, fx);
    }
  }
  const Session* first = s.sessions.find(renewal->sessions.front());
  s.conclude(op, Renewed{first != nullptr ? first->deadline : base::Instant{}, sent}, fx);
}

void on_unanswered(CoreState& s, Op& op, base::Instant again) {
  const Renewal* renewal = op.find<Renewal>();
  if (renewal == nullptr) return;
  for (const SessionId id : renewal->sessions) {
    if (Session* session = s.sessions.find_alive(id)) s.sessions.on_unanswered(*session, again);
  }
}

void on_checked(CoreState& s, Op& op, const Response& response, Effects& fx) {
  const Check& check = *op.find<Check>();
  const std::vector<Doubt>& doubts = check.doubts;
  if (const auto* verified = std::get_if<Verified>(&response)) {
    s.holds.settle(doubts.front(), verified->valid, fx);
    extend_checked(s, check, /*retries=*/true, fx);
  } else if (const auto* lease = std::get_if<LeaseInfo>(&response)) {
    // The holds that a truncated list omits are verified singly. The last takes the renewal over.
    const std::vector<Doubt> omitted = s.holds.compare(doubts, *lease, fx);
    for (const Doubt& doubt : omitted) {
      check_holds(s, VerifyRequest{doubt.hold->facts.lock, doubt.token},
                  {{doubt}, &doubt == &omitted.back() ? check.renewal : std::nullopt});
    }
    if (omitted.empty()) extend_checked(s, check, /*retries=*/false, fx);
  }
  Session* session = s.sessions.find_alive(doubts.front().hold->session());
  if (session != nullptr && session->is_suspended) {
    s.sessions.on_unanswered(*session, s.now + kRefusedPause);
  }
  s.finish(op, fx);
}

void set_ttl(CoreState& s, Ref ref, SessionId id, uint64_t ttl_ms, Effects& fx) {
  Session* session = s.living(id, ref, fx);
  if (session == nullptr) return;
  const Op& op =
      s.submit(OpKind::kSetTtl, ref, id, s.timeout(), locks::SetLeaseTtl{session->lease, ttl_ms});
  if (s.sessions.begin_ttl_change(*session, op.id, ttl_ms, s.now)) {
    fx.session_events.push_back({id, DeadlineMoved{session->deadline}});
  }
}

void on_ttl_set(CoreState& s, Op& op, Effects& fx) {
  if (Session* session = s.sessions.find_alive(op.session)) {
    s.sessions.end_ttl_change(*session, op.id, /*is_applied=*/true, s.now);
    renew_session(s, std::exchange(op.ref, 0), *session, op.deadline);
  }
  s.conclude(op, Done{}, fx);
}

}  // namespace holdfast::client::renewing

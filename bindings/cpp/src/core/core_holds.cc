// Core: the calls that make, change, check and end the holds of sessions.
#include <utility>

#include "bindings/cpp/src/core/core.h"

namespace holdfast::client {

using base::Instant;

Granted Core::make_holds(Op& acquire, const locks::Granted& answer, Instant now) {
  Granted granted{answer.tokens, answer.permit_numbers};
  const Session* session = sessions_.find(acquire.session);
  if (session == nullptr) return granted;
  const Waits::Wait& wait = waits_.of(acquire);
  const auto& asked = acquire.body<locks::Acquire>().locks;
  for (size_t i = 0; i < asked.size(); ++i) {
    Hold::Facts facts{.lock = asked[i].name,
                      .permit_numbers = granted.numbers_of(i),
                      .since = now,
                      .terms = i < wait.terms.size() ? wait.terms[i] : HoldTerms{},
                      .session = session->certainty};
    const base::Mode mode = asked[i].capacity != 0 ? base::Mode::kShared : asked[i].mode;
    granted.holds.push_back(holds_.add(std::move(facts), granted.tokens[i], mode, wait.claimant));
  }
  return granted;
}

CallId Core::convert(Ref ref, ConvertCall call, Instant now, Effects& fx) {
  begin_event();
  CallId id = 0;
  Hold& hold = *call.hold;
  if (auto refusal = holds_.refuse_conversion(hold, now)) {
    fx.completions.push_back({ref, std::move(*refusal)});
  } else {
    Session& session = *sessions_.find(hold.session());
    Op& op = make_under(session.id, OpKind::kConvert, ref, base::kNever);
    id = op.id();
    set_patience(op, call.timeout, now);
    op.make_command().body =
        locks::Convert{session.lease, hold.facts.lock, hold.token(), call.mode, {}, op.wait};
    op.hold = std::move(call.hold);
    holds_.begin_conversion(hold, id);
    waits_.begin(op, call.agent, {});
  }
  settle(now, fx);
  return id;
}

void Core::hand_over(Hold& hold, base::AgentId owner) {
  holds_.hand_over(hold, owner);
}

// -- giving back ----------------------------------------------------------------------------------

void Core::release(Ref ref, Hold& hold, Instant asked_at, Instant now, Effects& fx) {
  begin_event();
  if (auto failure = holds_.release(hold, asked_at); failure && ref != 0) {
    fx.completions.push_back({std::exchange(ref, 0), std::move(*failure)});
  }
  if (holds_.keeps(hold)) give_back(hold, ref, now, fx);
  settle(now, fx);
}

void Core::give_back(Hold& hold, Ref ref, Instant now, Effects& fx) {
  if (const CallId conversion = holds_.give_back(hold, ref)) {
    return cancel_op(*calls_.find(conversion), now, fx);
  }
  const Session& session = *sessions_.find(hold.session());
  send_release(ref, session.id, {session.lease, hold.facts.lock, hold.token(), hold.is_overdue()},
               now);
}

// A release may have waited for the conversion. It goes out when the event is settled.
void Core::end_conversion(Op& convert) {
  if (const std::optional<Ref> ref = holds_.end_conversion(*convert.hold)) {
    converted_releases_.emplace_back(convert.hold, *ref);
  }
  convert.hold = nullptr;
}

void Core::release_converted(Instant now, Effects& fx) {
  for (auto& [hold, ref] : std::exchange(converted_releases_, {})) {
    if (holds_.keeps(*hold)) {
      give_back(*hold, ref, now, fx);
    } else if (ref != 0) {  // its session has ended in this event
      fx.completions.push_back({ref, *holds_.release(*hold, {})});
    }
  }
}

// -- losses by force ------------------------------------------------------------------------------

void Core::check_holds(Request question, std::vector<Doubt> doubts, Instant now) {
  if (doubts.empty()) return;
  Op& op = calls_.make(OpKind::kCheck, 0, now + options_.request_timeout);
  op.request = std::move(question);
  op.doubts = std::move(doubts);
  outbox_.submit(op);
}

void Core::on_checked(Op& op, const Response& response, Instant now, Effects& fx) {
  if (const auto* verified = std::get_if<Verified>(&response)) {
    holds_.settle(op.doubts.front(), verified->valid, fx);
  } else if (const auto* lease = std::get_if<LeaseInfo>(&response)) {
    for (const Doubt& doubt : holds_.compare(op.doubts, *lease, fx)) {
      check_holds(VerifyRequest{doubt.hold->facts.lock, doubt.token}, {doubt}, now);
    }
  }
  finish(op, fx);
}

}  // namespace holdfast::client

#include "bindings/cpp/src/core/handlers/acquiring.h"

#include <algorithm>
#include <tuple>

#include "bindings/cpp/src/core/handlers/leasing.h"
#include "lockcore/base/mutant.h"

namespace holdfast::client::acquiring {

namespace {

constexpr uint64_t kLongestAheadMs = 60'000;  // max TTL plus lock-delay for pipelining

bool waits(const std::optional<base::Duration>& timeout) {
  return !timeout || timeout->ns > 0;
}

void set_timeout(CoreState& s, Op& op, const std::optional<base::Duration>& timeout) {
  op.wait = waits(timeout);
  if (op.wait && timeout) {
    if (timeout->ns < base::kNever.ns - s.now.ns) s.calls.set_deadline(op, s.now + *timeout);
  } else if (!op.wait || op.session == 0) {
    // A lost session ends its waits. Bare leases aren't tracked, so their unsent waits time out.
    s.calls.set_deadline(op, s.timeout());
    op.deadline_until_sent = op.wait;
  }
}

// Builds the command, except for its lease and holder. Waits may later change the agent number.
locks::Acquire take_command(AcquireCall& call) {
  locks::Acquire body{.lease = {},
                      .holder = {},
                      .agent = call.agent,
                      .locks = std::move(call.locks),
                      .wait = waits(call.timeout),
                      .reason = std::move(call.reason),
                      .value = std::move(call.value)};
  // The command has one max_hold for all its locks, so send the longest.
  for (const HoldTerms& terms : call.terms) {
    body.max_hold_ms = std::max(body.max_hold_ms, terms.max_hold_ms);
  }
  return body;
}

// Returns the session's pipelined acquire if it matches `wanted`. One that doesn't match is
// cancelled, so that the new acquire doesn't queue behind it.
Op* take_up_first(CoreState& s, Session& session, const locks::Acquire& wanted, Effects& fx) {
  Op* first = s.calls.find(session.first);
  if (first == nullptr) return nullptr;
  const auto asks = [](const locks::Acquire& it) {
    return std::tie(it.agent, it.locks, it.wait, it.reason, it.value, it.max_hold_ms);
  };
  if (asks(first->body<locks::Acquire>()) != asks(wanted) && !HF_MUTANT(first_taken_by_another)) {
    give_up_first(s, session, fx);
    return nullptr;
  }
  session.first = 0;
  first->context = {};
  s.calls.set_deadline(*first, base::kNever);
  return first;
}

Granted make_holds(CoreState& s, Op& op, locks::Granted& answer) {
  Granted granted{std::move(answer.tokens), std::move(answer.permit_numbers)};
  const Session* session = s.sessions.find(op.session);
  if (session == nullptr) return granted;
  const Waits::Wait& wait = s.waits.of(op);
  const auto& asked = op.body<locks::Acquire>().locks;
  for (size_t i = 0; i < asked.size(); ++i) {
    Hold::Facts facts{.lock = asked[i].name,
                      .permit_numbers = granted.numbers_of(i),
                      .since = s.now,
                      .terms = i < wait.terms.size() ? wait.terms[i] : HoldTerms{},
                      .session = session->certainty,
                      .losses = op.losses};
    const base::Mode mode = asked[i].capacity != 0 ? base::Mode::kShared : asked[i].mode;
    granted.holds.push_back(s.holds.add(std::move(facts), granted.tokens[i], mode, wait.claimant));
  }
  return granted;
}

// Releases a grant that arrived after its caller gave up. The caller waits for the releases.
void return_late_grant(CoreState& s, Op& op, const std::vector<base::Token>& tokens) {
  if (op.session != 0 && s.sessions.find_alive(op.session) == nullptr) return;  // already ending
  const auto& body = op.body<locks::Acquire>();
  const size_t count = HF_MUTANT(first_of_several_back) ? 1 : tokens.size();
  for (size_t i = 0; i < count; ++i) {
    const Ref ref = std::exchange(op.ref, 0);
    Op& release = s.submit(OpKind::kRelease, ref, op.session, ref != 0 ? op.deadline : base::kNever,
                           locks::Release{body.lease, body.locks[i].name, tokens[i]});
    if (!op.is_given_up()) continue;
    release.context = op.context;
    s.waits.begin_giving_up(release,
                            {.lease = body.lease, .agent = body.agent, .locks = {body.locks[i]}});
  }
}

void check_grant(CoreState& s, Op& acquire, GrantCheck check) {
  const std::string& lock = acquire.body<locks::Acquire>().locks[check.index].name;
  Op& op =
      s.submit(OpKind::kCheck, 0, 0, s.timeout(), VerifyRequest{lock, check.tokens[check.index]});
  op.context = std::move(check);
  acquire.check = op.id;
}

// Completes a cancelled op, once it is certain that the op holds no lock and never will.
void end_given_up(CoreState& s, Op& op, Effects& fx) {
  const GivenUp* given_up = op.find<GivenUp>();
  if (given_up != nullptr && given_up->failure) return s.conclude(op, *given_up->failure, fx);
  s.conclude(op, NotAcquired{}, fx);
}

}  // namespace

CallId acquire(CoreState& s, Ref ref, AcquireCall call, Effects& fx) {
  const SessionId id = call.under.session;
  Session* session = id == 0 ? nullptr : s.living(id, ref, fx);
  if (id != 0 && session == nullptr) return 0;
  if (!call.terms.empty() && s.holds.is_held_by(call.terms.front().object, call.agent)) {
    const std::string& name = call.locks.front().name;
    const std::string why =
        "this thread already holds '" + name + "' through this object, which is not reentrant";
    fx.complete(ref, Failure{Code::already_held, why});
    return 0;
  }
  locks::Acquire body = take_command(call);
  Op* op = session != nullptr ? take_up_first(s, *session, body, fx) : nullptr;
  if (op == nullptr) {
    body.lease = session != nullptr ? session->lease : call.under.lease;
    body.holder = s.agents.next_holder(session != nullptr);
    op = &s.make(OpKind::kAcquire, 0, id, base::kNever);
    op->command().body = std::move(body);
    if (session != nullptr) op->losses = session->losses;
  }
  op->ref = ref;
  set_timeout(s, *op, call.timeout);
  s.waits.begin_acquire(*op, call.agent, std::move(call.terms));
  return op->id;
}

// If the open is abandoned, cancelling it or closing the lease undoes the acquire. So don't
// pipeline with a minimum hold, which survives the close, or with a long lease, which would keep
// the lock for long if the cancel were lost.
CallId ask_ahead(CoreState& s, Op& open, AcquireCall call) {
  const auto& lease = open.body<locks::OpenLease>();
  const bool is_long = lease.ttl_ms + lease.lock_delay_ms > kLongestAheadMs;
  if (lease.min_hold_ms != 0 || is_long) return 0;
  locks::Acquire body = take_command(call);
  body.holder = s.agents.next_holder(/*is_of_session=*/true);
  Op& op = s.submit(OpKind::kAcquire, 0, 0, base::kNever, std::move(body));
  op.wait = waits(call.timeout);
  op.context = Ahead{open.id};
  open.find<Opening>()->first = op.id;
  return op.id;
}

void cancel_ahead(CoreState& s, Op& first, Effects& fx) {
  Op* open = s.calls.find(first.find<Ahead>()->open);
  if (open == nullptr || open->ref == 0) return;
  if (first.attempts == 0) return s.finish(first, fx);  // the session may serve a later wait
  leasing::give_up_open(
      s, *open, {Code::unavailable, s.with_outage("the session was not opened in time")}, fx);
}

void give_up_first(CoreState& s, Session& session, Effects& fx) {
  Op& first = *s.calls.find(std::exchange(session.first, 0));
  if (HF_MUTANT(first_acquire_left_behind)) return s.finish(first, fx);
  s.calls.set_deadline(first, base::kNever);
  give_up(s, first, {});
}

CallId convert(CoreState& s, Ref ref, ConvertCall call, Effects& fx) {
  Hold& hold = *call.hold;
  if (auto refusal = s.holds.refuse_conversion(hold, s.now)) {
    fx.complete(ref, std::move(*refusal));
    return 0;
  }
  const Session& session = *s.sessions.find(hold.session());
  Op& op = s.make(OpKind::kConvert, ref, session.id, base::kNever);
  set_timeout(s, op, call.timeout);
  op.command().body =
      locks::Convert{session.lease, hold.facts.lock, hold.token(), call.mode, {}, op.wait};
  s.holds.begin_conversion(hold, op.id);
  s.waits.begin_conversion(op, call.agent, std::move(call.hold));
  return op.id;
}

void on_granted(CoreState& s, Op& op, locks::Granted& answer, Effects& fx) {
  // Report a conversion even after its timeout, because the hold now has a new token.
  if (op.kind == OpKind::kConvert) {
    s.holds.on_converted(*s.waits.of(op).hold, answer.tokens[0], op.body<locks::Convert>().mode);
    return s.conclude(op, Granted{answer.tokens}, fx);
  }
  if (op.is_wanted() && op.ref != 0) {
    const Session* session = s.sessions.find(op.session);
    const bool is_suspended =
        session != nullptr && session->is_suspended && !HF_MUTANT(granted_while_suspended);
    // A renewal has reported a lost hold since the acquire began, and it may be this grant.
    const bool is_in_doubt =
        session != nullptr && op.losses < session->losses && !HF_MUTANT(forced_grant_handed_out);
    if (!is_suspended && !is_in_doubt) return s.conclude(op, make_holds(s, op, answer), fx);
    if (is_in_doubt && s.calls.find(op.check) == nullptr) {
      check_grant(s, op, {op.id, answer.tokens, session->losses});
    }
    // G12: don't let the caller start work with a grant that may not be held. Retry later: the cell
    // returns the stored response again (G7).
    if (!op.is_given_up()) return s.outbox.pause(op, s.now);
  }
  if (HF_MUTANT(late_grant_kept)) return end_given_up(s, op, fx);
  return_late_grant(s, op, answer.tokens);
  s.conclude(op, Done{}, fx);
}

void on_grant_checked(CoreState& s, Op& op, const Response& response, Effects& fx) {
  GrantCheck check = std::move(*op.find<GrantCheck>());
  s.finish(op, fx);
  Op* acquire = s.calls.find(check.acquire);
  const auto* verified = std::get_if<Verified>(&response);
  if (verified == nullptr || acquire == nullptr || acquire->is_given_up()) return;
  if (!verified->valid) {
    const std::string& lock = acquire->body<locks::Acquire>().locks[check.index].name;
    const Failure why = lock_lost(lock, kByForce);
    fx.log(LogLevel::warning, loss_record(lock, check.tokens[check.index], kByForce));
    if (acquire->ref != 0) give_up(s, *acquire, {why});  // this releases its other locks
  } else if (++check.index < check.tokens.size()) {
    check_grant(s, *acquire, std::move(check));
  } else {
    acquire->losses = check.losses;
  }
}

void on_error(CoreState& s, Op& op, const base::Error& error, Effects& fx) {
  using base::ErrorCode;
  if (error.code == ErrorCode::kLeaseNotFound) {
    leasing::lose(s, op.session, {Code::lease_lost, error.message, error.detail}, fx);
  }
  const bool is_busy = error.code == ErrorCode::kWouldBlock || error.code == ErrorCode::kLockDelay;
  if (op.is_given_up() && (is_busy || error.code == ErrorCode::kCancelled)) {
    return end_given_up(s, op, fx);
  }
  if (is_busy && !op.wait) return s.conclude(op, NotAcquired{}, fx);
  if (op.kind == OpKind::kConvert && error.code == ErrorCode::kNotHeld) {
    Hold& hold = *s.waits.of(op).hold;
    s.holds.take_away(hold, fx);
    return s.conclude(op, lock_lost(hold.facts.lock, kByForce), fx);
  }
  s.conclude(op, to_failure(error), fx);
}

// -- cancelling -----------------------------------------------------------------------------------

void cancel(CoreState& s, Op& op, Effects& fx) {
  const Failure why{Code::cancelled, "the wait was cancelled"};
  if (op.attempts == 0 || op.kind == OpKind::kRead) return s.conclude(op, why, fx);
  GivenUp* given_up = op.find<GivenUp>();
  if (given_up == nullptr) return give_up(s, op, {why});
  given_up->failure = why;
  given_up->is_wanted = false;
}

void give_up(CoreState& s, Op& op, GivenUp why) {
  HF_ASSERT(op.may_queue() && op.attempts > 0 && !op.is_given_up());
  if (op.kind == OpKind::kAcquire) s.waits.begin_giving_up(op, op.body<locks::Acquire>());
  s.outbox.withdraw(op);  // don't resend the op: the cancel's response decides its outcome
  s.calls.set_resend(op, base::kNever);
  if (op.kind == OpKind::kConvert) {
    s.calls.set_deadline(op, base::kNever);
  } else if (op.ref != 0) {
    s.calls.set_deadline(op, s.now + kCancelGrace);
  }
  Op& cancel =
      s.submit(OpKind::kCancelWait, 0, op.session, base::kNever, locks::CancelWait{op.number()});
  cancel.context = Cancelling{op.id};
  why.wait = op.id;
  why.cancel = cancel.id;
  op.context = std::move(why);
}

// If the cell had already responded to the wait, the cancel receives that same response.
void on_cancel_answer(CoreState& s, Op& cancel, locks::Answer& answer, Effects& fx) {
  Op* op = s.calls.find(cancel.find<Cancelling>()->wait);
  s.finish(cancel, fx);
  if (op == nullptr) return;
  auto* granted = std::get_if<locks::Granted>(&answer);
  if (granted != nullptr && op->fits(*granted)) return on_granted(s, *op, *granted, fx);
  if (const auto* error = std::get_if<base::Error>(&answer)) return on_error(s, *op, *error, fx);
  end_given_up(s, *op, fx);
}

// The caller must wait until all locks of the late grant are released, so move it to a release that
// is still pending. Releases can finish in any order, since a limit may force one to be retried.
void on_given_back(CoreState& s, Op& op, Effects& fx) {
  s.calls.for_each([&](Op& other) {
    if (op.ref == 0 || &other == &op || other.kind != OpKind::kRelease) return;
    if (!other.is_given_up() || other.find<GivenUp>()->wait != op.find<GivenUp>()->wait) return;
    other.ref = std::exchange(op.ref, 0);
    s.calls.set_deadline(other, op.deadline);
  });
  end_given_up(s, op, fx);
}

}  // namespace holdfast::client::acquiring

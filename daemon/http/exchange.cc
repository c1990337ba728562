#include "daemon/http/exchange.h"

#include <algorithm>
#include <utility>

namespace holdfast::daemon::http {
namespace {

constexpr auto kRetryFor = kRetryForMs * kj::MILLISECONDS;
constexpr auto kFirstPause = 10 * kj::MILLISECONDS;
constexpr auto kLongestPause = 160 * kj::MILLISECONDS;
// Work up to this size takes microseconds, so it skips the queue, where large lists could delay it.
constexpr size_t kFewBytes = 4096;

}  // namespace

bool needs_retry(const base::Error& error) {
  return error.code == base::ErrorCode::kNotLeader || error.code == base::ErrorCode::kUnavailable;
}

kj::Promise<Outcome> Exchange::ask(Whom whom, int64_t wait_ms,
                                   UpstreamConnections::Attempt attempt) {
  return retry(whom, wait_ms, [this, attempt = std::move(attempt)](base::NodeId member) {
    return ask_once(member, attempt);
  });
}

kj::Promise<Outcome> Exchange::retry(Whom whom, int64_t wait_ms, MemberAttempt attempt) {
  attempt_ = std::move(attempt);
  auto too_late = timer_.afterDelay(wait_ms * kj::MILLISECONDS + kRetryFor);
  return repeat(whom, kFirstPause).exclusiveJoin(too_late.then([this] {
    return Outcome(give_up());
  }));
}

kj::Promise<Outcome> Exchange::repeat(Whom whom, kj::Duration pause) {
  const CellView view = service_.view();
  const base::NodeId member = whom == Whom::kLeader ? view.leader : view.self;
  kj::Promise<Outcome> tried =
      member ? attempt_(member) : kj::Promise<Outcome>(unavailable("no leader is known"));
  return tried.then(
      [this, whom, pause, began = timer_.now()](Outcome&& outcome) -> kj::Promise<Outcome> {
        const auto* error = std::get_if<base::Error>(&outcome);
        if (error == nullptr || !needs_retry(*error)) return kj::mv(outcome);
        last_failure_ = error->message;
        // An attempt that was pending for longer than kRetryFor must have reached a leader. Its
        // failure therefore begins a new outage, which gets a full retry period.
        const kj::TimePoint now = timer_.now();
        if (!failing_since_ || now - began > kRetryFor) failing_since_ = now;
        if (now - *failing_since_ >= kRetryFor) return Outcome(give_up());
        return timer_.afterDelay(pause).then(
            [this, whom, pause] { return repeat(whom, std::min(pause * 2, kLongestPause)); });
      });
}

base::Error Exchange::give_up() const {
  return unavailable(last_failure_.value_or(kNoResponseInTime) +
                     "; the outcome is unknown: send the same request again, to any node");
}

kj::Promise<Outcome> Exchange::in_turn(size_t bytes, kj::Function<kj::Promise<Outcome>()> work) {
  if (bytes <= kFewBytes) return work();
  struct Turn {
    kj::Function<kj::Promise<Outcome>()> work;
    kj::PromiseFulfillerPair<kj::Promise<Outcome>> done;
    AnswerQueue::Ticket ticket;
  };
  auto turn =
      kj::heap<Turn>(Turn{kj::mv(work), kj::newPromiseAndFulfiller<kj::Promise<Outcome>>()});
  turn->ticket = service_.answers().add(lane(), [&turn = *turn] {
    turn.done.fulfiller->fulfill(kj::evalNow([&turn] { return turn.work(); }));
    return size_t{0};  // no size accounting: a connection has only one response at a time
  });
  auto done = kj::mv(turn->done.promise);
  return done.attach(kj::mv(turn));
}

}  // namespace holdfast::daemon::http

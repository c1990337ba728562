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
  failing_since_.reset();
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

kj::Promise<Outcome> Exchange::run(size_t bytes,
                                   const std::function<kj::Promise<Outcome>()>& handler) {
  auto handled = bytes <= kFewBytes ? handler() : in_turn(0, kj::cp(handler));
  return handled.then([this, bytes, handler](Outcome&& outcome) -> kj::Promise<Outcome> {
    if (dropped_bytes_ == 0) return kj::mv(outcome);
    // The result may have grown by then.
    auto reserved = result_share_.wait_for(2 * std::exchange(dropped_bytes_, 0));
    return reserved.then([this, bytes, handler] { return run(bytes, handler); });
  });
}

kj::Promise<Outcome> Exchange::write_result(size_t bytes, Work write) {
  if (bytes <= kFewBytes) {
    if (lane()->connection->queued_bytes() <= rpc::kWriteWatermarkBytes) return write();
  } else if (!result_share_.try_grow_to(bytes)) {
    dropped_bytes_ = bytes;
    return Outcome(Answer{});  // run() discards this
  }
  return in_turn(bytes, kj::mv(write));
}

kj::Promise<Outcome> Exchange::in_turn(size_t response_bytes, Work work) {
  struct Turn {
    Work work;
    kj::PromiseFulfillerPair<kj::Promise<Outcome>> done;
    AnswerQueue::Ticket ticket;
  };
  auto turn =
      kj::heap<Turn>(Turn{kj::mv(work), kj::newPromiseAndFulfiller<kj::Promise<Outcome>>()});
  turn->ticket = service_.answers().add(lane(), [&turn = *turn, response_bytes] {
    turn.done.fulfiller->fulfill(kj::evalNow([&turn] { return turn.work(); }));
    return response_bytes;
  });
  auto done = kj::mv(turn->done.promise);
  return done.attach(kj::mv(turn));
}

}  // namespace holdfast::daemon::http

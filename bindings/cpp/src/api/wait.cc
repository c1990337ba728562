// Wait, and acquiring several locks together.
#include <holdfast/holdfast.h>

#include <algorithm>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast {
namespace detail {

using base::Duration;

Wait::Wait(std::shared_ptr<CellState> own_cell, std::shared_ptr<SessionState> own_session,
           std::optional<nanoseconds> timeout)
    : cell(std::move(own_cell)), session(std::move(own_session)), tries(timeout == nanoseconds(0)) {
  if (!timeout) return;
  if (timeout->count() < 0) throw Error(Code::invalid_argument, "a timeout can't be negative");
  const Instant now = rpc::boottime_now();
  if (timeout->count() < base::kNever.ns - now.ns) until = now + Duration{timeout->count()};
}

std::optional<Duration> Wait::left(Instant now) const {
  if (tries) return Duration{};
  if (until == base::kNever) return std::nullopt;
  // Never 0, which would be a try without a place in the queue.
  return std::max(until - now, Duration{1});
}

void Wait::cancel() {
  is_cancelled = true;
  if (cell->sessions.cancel(*this)) return;
  cell->engine->with_core(
      [&](Core& core, Instant now, Effects& fx) { core.cancel(call, now, fx); });
}

client::HoldTerms to_terms(const LockOptions& options) {
  const auto ms = static_cast<uint64_t>(options.max_hold.count());
  if (ms <= base::kLongestMaxHoldMs) return {ms, options.release_by_hand};
  throw Error(Code::invalid_argument, "max_hold must be between 0 (no limit) and " +
                                          std::to_string(base::kLongestMaxHoldMs / 1000) +
                                          " seconds");
}

locks::LockRequest to_request(std::string_view name, const LockOptions& options) {
  locks::LockRequest request{std::string(name), to_core(options.mode), options.permits,
                             options.capacity};
  if (options.capacity != 0) request.kind = base::LockKind::kSemaphore;
  if (options.election) request.kind = base::LockKind::kElection;
  return request;
}

AcquireCall to_call(const std::vector<LockWish>& wishes, Agent agent) {
  AcquireCall call;
  call.agent = {agent.id};
  for (const LockWish& wish : wishes) {
    call.locks.push_back(to_request(wish.name, wish.options));
    if (call.reason.empty()) call.reason = wish.options.reason;
    if (call.value.empty()) call.value = wish.options.value;
    call.terms.push_back(to_terms(wish.options));
  }
  return call;
}

void check_lock(std::string_view name, const LockOptions& options) {
  if (const auto error = to_request(name, options).check()) {
    throw to_error(client::to_failure(*error));
  }
  to_terms(options);
}

LockOptions semaphore_options(uint32_t capacity, uint32_t permits, std::string reason) {
  if (capacity == 0) {
    throw Error(Code::invalid_argument, "a semaphore's capacity must be at least 1");
  }
  return {.reason = std::move(reason), .capacity = capacity, .permits = permits};
}

}  // namespace detail

PendingAcquire Session::acquire_all_async(std::vector<LockWish> wishes,
                                          std::optional<nanoseconds> timeout, AllDone done,
                                          Agent agent) {
  auto wait = client::make_process_bound<detail::Wait>(state_->cell, state_, timeout);
  client::AcquireCall call = detail::to_call(wishes, agent);
  call.under = state_->name();
  auto finish = [session = state_, agent, asker = wait->asker, wishes = std::move(wishes),
                 done = detail::or_ignore(std::move(done))](client::Outcome&& outcome) {
    if (const auto* granted = std::get_if<client::Granted>(&outcome)) {
      std::vector<Grant> grants;
      for (const auto& [name, options] : wishes) {
        grants.push_back(detail::LockState::make_grant(
            client::make_process_bound<detail::LockState>(session, name, options), session,
            granted->holds.at(grants.size()), agent, asker));
      }
      done(std::move(grants), nullptr);
    } else if (const auto* failure = std::get_if<client::Failure>(&outcome)) {
      Error error = detail::to_error(*failure);
      done(std::nullopt, &error);
    } else {
      done(std::nullopt, nullptr);
    }
  };
  state_->cell->start(
      [call = std::move(call), wait](client::Core& core, client::Ref ref, base::Instant now,
                                     client::Effects& fx) mutable {
        call.timeout = wait->left(now);
        wait->call = core.acquire(ref, std::move(call), now, fx);
      },
      std::move(finish));
  return PendingAcquire(std::move(wait));
}

AcquireResult<std::vector<Grant>> Session::acquire_all(std::vector<LockWish> wishes,
                                                       std::optional<nanoseconds> timeout) {
  return detail::wait_for_optional<std::vector<Grant>>(*state_->cell, [&](AllDone done) {
    acquire_all_async(std::move(wishes), timeout, std::move(done), Agent::this_thread());
  });
}

}  // namespace holdfast

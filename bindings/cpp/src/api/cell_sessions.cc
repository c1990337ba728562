#include "bindings/cpp/src/api/cell_sessions.h"

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/core/router.h"

namespace holdfast::detail {

namespace {

// A wait allows at least this long for its session to open, even if its timeout is shorter.
constexpr base::Duration kLeastTimeToOpen = base::Duration::from_ms(1000);
// The delay between attempts to open or close a session, since an attempt may fail immediately.
constexpr base::Duration kRetryPause = base::Duration::from_ms(100);

Failure wait_cancelled() {
  return {Code::cancelled, "the wait was cancelled"};
}

Failure closed_for_good() {
  return {Code::lease_lost, "the connection to the cell was closed"};
}

}  // namespace

void CellSessions::provide(uint64_t ttl_ms, const std::shared_ptr<Wait>& wait, AcquireCall asks,
                           Then then) {
  if (wait->is_cancelled || cell_.engine->stopping()) {
    const Failure failure = wait->is_cancelled ? wait_cancelled() : closed_for_good();
    return then(nullptr, &failure);
  }
  Slot& slot = slots_[ttl_ms];
  if (const auto session = living(slot)) return then(session, nullptr);
  const base::Instant now = rpc::boottime_now();
  slot.parked.push_back({wait, std::move(asks), std::move(then), now});
  // For a non-blocking acquire, let the open time out first, because its error says more.
  const base::Duration least = wait->tries ? request_timeout_ + kRetryPause : kLeastTimeToOpen;
  time_out_at(std::max(wait->until, now + least), wait);
  open(ttl_ms);
}

bool CellSessions::cancel(const Wait& wait) {
  const auto [slot, parked] = find(wait);
  if (slot == nullptr) return false;
  if (!cell_.engine->core().was_sent(wait.ahead)) return fail(wait, wait_cancelled());
  // The pipelined acquire may have been granted. Wait for the session, so that the lock can be
  // released before the caller returns, as after any cancel.
  fail_at(rpc::boottime_now() + client::kCancelGrace, parked->wait, wait_cancelled());
  return true;
}

std::shared_ptr<SessionState> CellSessions::living(Slot& slot) {
  if (!slot.opened || slot.opened->certainty->has_ended()) return nullptr;
  auto state = slot.state.lock();
  if (state != nullptr) return state;
  slot.opened->deadline = slot.opened->certainty->until();
  state = client::make_process_bound<SessionState>(cell_.shared_from_this(), SessionOptions{},
                                                   *slot.opened);
  watch(state->id, state);
  state->stays_open = true;
  slot.state = state;
  slot.is_used = true;
  return state;
}

// Watches for the loss of the session, which can happen while it has no SessionState.
void CellSessions::watch(client::SessionId session, std::weak_ptr<SessionState> state) {
  auto on_event = [weak = cell_.weak_from_this(),
                   state = std::move(state)](const client::SessionEvent& event) {
    if (const auto told = state.lock()) told->on_event(event);
    if (!std::holds_alternative<client::Lost>(event.what)) return;
    if (const auto cell = weak.lock()) cell->sessions.let_go(event.session);
  };
  cell_.engine->watch_session(session, std::move(on_event));
}

void CellSessions::retain(client::SessionId session) {
  if (const auto found = leases_.find(session); found != leases_.end()) ++found->second.users;
}

void CellSessions::let_go(client::SessionId session) {
  const auto found = leases_.find(session);
  if (found == leases_.end() || --found->second.users > 0) return;
  close(leases_.extract(found).mapped());
}

// Retries until the cell responds, or the core switches to a cell where the lease ID is invalid.
void CellSessions::close(const Lease& lease) {
  if (cell_.engine->core().router().cell_id() != lease.cell) return;
  auto begin = [id = lease.id](Core& core, Ref ref, base::Instant now, Effects& fx) {
    core.close(ref, {0, id}, now, fx);
  };
  cell_.start(begin, [weak = cell_.weak_from_this(), lease](Outcome&& outcome) {
    const auto* failure = std::get_if<Failure>(&outcome);
    const auto cell = weak.lock();
    if (cell == nullptr || failure == nullptr || failure->code != Code::unavailable) return;
    cell->engine->call_at(rpc::boottime_now() + kRetryPause, [weak, lease] {
      if (const auto later = weak.lock()) later->sessions.close(lease);
    });
  });
}

void CellSessions::open(uint64_t ttl_ms) {
  Slot& slot = slots_.at(ttl_ms);
  if (slot.parked.empty() || std::exchange(slot.is_opening, true)) return;
  const Parked& first = slot.parked.front();
  // The open continues after its waits have timed out. Otherwise, if the cell's disks are slow, a
  // program that polls with a short timeout would restart the open each time, and never finish it.
  cell_.engine->set_on_exit([weak = cell_.weak_from_this()] {
    if (const auto cell = weak.lock()) cell->sessions.on_exit();
  });
  const client::OpenCall call{.ttl_ms = ttl_ms, .owner = cell_.owner({}), .wait = std::nullopt};
  auto begin = [&slot, call, asks = first.asks, wait = first.wait](Core& core, Ref ref,
                                                                   base::Instant now, Effects& fx) {
    slot.ahead = wait->ahead = core.open(ref, call, now, fx, asks);
  };
  cell_.start(std::move(begin), [weak = cell_.weak_from_this(), ttl_ms](Outcome&& outcome) {
    const auto cell = weak.lock();
    if (cell == nullptr) return;  // no wait is left, since each keeps its cell alive
    if (const auto* opened = std::get_if<client::Opened>(&outcome)) {
      return cell->sessions.on_opened(ttl_ms, *opened);
    }
    cell->sessions.on_failed(
        ttl_ms, cell->engine->stopping() ? closed_for_good() : std::get<Failure>(outcome));
  });
}

void CellSessions::on_opened(uint64_t ttl_ms, const client::Opened& opened) {
  has_opened_ = true;
  if (!opened.certainty->has_ended()) {
    leases_[opened.session] = {opened.lease, cell_.engine->core().router().cell_id()};
    watch(opened.session, {});
  }
  Slot before = std::exchange(slots_.at(ttl_ms), {opened, {}, false, {}});
  for (Parked& each : before.parked) {
    const bool is_cancelled = std::exchange(each.wait->is_cancelled, false);
    provide(ttl_ms, each.wait, std::move(each.asks), std::move(each.then));
    if (is_cancelled) each.wait->cancel();
  }
}

void CellSessions::on_failed(uint64_t ttl_ms, const Failure& failure) {
  const bool is_outage = failure.code == Code::unavailable || failure.code == Code::timeout;
  Slot& slot = slots_.at(ttl_ms);
  for (const Parked& each : std::list(slot.parked)) {
    if (!is_outage || each.wait->is_cancelled) {
      fail(*each.wait, failure);
    } else if (each.wait->tries || (!has_opened_ && each.wait->until == base::kNever)) {
      // The wait may have joined this open late, so let it use its remaining time for a retry.
      fail_at(each.since + request_timeout_, each.wait, failure);
    }
  }
  slot.is_opening = false;
  cell_.engine->call_at(rpc::boottime_now() + kRetryPause, [weak = cell_.weak_from_this(), ttl_ms] {
    if (const auto cell = weak.lock()) cell->sessions.open(ttl_ms);
  });
}

void CellSessions::fail_at(base::Instant at, const std::shared_ptr<Wait>& wait,
                           const Failure& failure) {
  if (at == base::kNever) return;
  cell_.engine->call_at(at, [weak = std::weak_ptr(wait), failure] {
    if (const auto late = weak.lock()) late->cell->sessions.fail(*late, failure);
  });
}

// The error message is built when the timer fires, so that it describes the endpoints at that time.
void CellSessions::time_out_at(base::Instant at, const std::shared_ptr<Wait>& wait) {
  if (at == base::kNever) return;
  cell_.engine->call_at(at, [weak = std::weak_ptr(wait), since = rpc::boottime_now()] {
    const auto late = weak.lock();
    if (late == nullptr) return;
    const std::string cause = late->cell->engine->core().outage_cause(since, rpc::boottime_now());
    late->cell->sessions.fail(
        *late,
        {Code::unavailable, "no active leader answered in time to open a session (" + cause + ")"});
  });
}

bool CellSessions::fail(const Wait& wait, const Failure& failure) {
  const auto [slot, parked] = find(wait);
  if (slot == nullptr) return false;
  const Parked ended = std::move(*parked);
  slot->parked.erase(parked);
  const Failure why = wait.is_cancelled ? wait_cancelled() : failure;
  if (!cell_.engine->core().was_sent(slot->ahead)) cancel_if_unwanted(*slot);
  ended.then(nullptr, &why);
  return true;
}

// If no wait is left, cancels the pipelined acquire, and the open too if that acquire was sent.
void CellSessions::cancel_if_unwanted(const Slot& slot) {
  if (!slot.parked.empty() || !slot.is_opening) return;
  cell_.engine->with_core([ahead = slot.ahead](Core& core, base::Instant now, Effects& fx) {
    core.cancel(ahead, now, fx);
  });
}

// Cancels or closes the sessions that no wait uses, since their pipelined acquires may hold locks.
void CellSessions::on_exit() {
  for (const auto& [ttl_ms, slot] : slots_) {
    cancel_if_unwanted(slot);
    if (!slot.opened || slot.is_used) continue;
    cell_.engine->with_core(
        [id = slot.opened->session](Core& core, base::Instant now, Effects& fx) {
          core.close(0, {id, {}}, now, fx);
        });
  }
}

CellSessions::Place CellSessions::find(const Wait& wait) {
  const auto is_it = [&](const Parked& each) { return each.wait.get() == &wait; };
  for (auto& [ttl_ms, slot] : slots_) {
    const auto found = std::ranges::find_if(slot.parked, is_it);
    if (found != slot.parked.end()) return {&slot, found};
  }
  return {};
}

}  // namespace holdfast::detail

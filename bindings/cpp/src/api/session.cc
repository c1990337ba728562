// Session: a lease that is renewed, and who is told when it ends.
#include <holdfast/holdfast.h>

#include <algorithm>
#include <utility>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/reading.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/locks/validate.h"

namespace holdfast {
namespace detail {

using base::Instant;

SessionState::SessionState(std::shared_ptr<CellState> own_cell, SessionOptions own_options,
                           const client::Opened& opened)
    : cell(std::move(own_cell)),
      options(std::move(own_options)),
      id(opened.session),
      lease(opened.lease),
      secret(opened.secret),
      ttl_ms(opened.ttl_ms),
      certain_until_ns(opened.deadline.ns),
      deadline(to_deadline(opened.deadline)) {}

SessionState::~SessionState() {
  if (over) return;
  cell->engine->run([engine = cell->engine.get(), name = name()] {
    engine->unwatch_session(name.session);
    engine->with_core([&](Core& core, Instant now, Effects& fx) { core.close(0, name, now, fx); });
  });
}

base::Duration SessionState::left() const {
  if (over || cell->closed || cell->forked()) return {};
  return {std::max<int64_t>(certain_until_ns - rpc::boottime_now().ns, 0)};
}

void SessionState::on_event(const client::SessionEvent& event) {
  if (std::holds_alternative<client::Closed>(event.what)) {
    end_on_purpose();
  } else if (const auto* moved = std::get_if<client::DeadlineMoved>(&event.what)) {
    const bool is_from_before = moved->sent <= shortened_at_;
    const Instant until =
        is_from_before ? std::min(moved->deadline, shortened_to_) : moved->deadline;
    certain_until_ns = until.ns;
    deadline = std::max(deadline.load(), to_deadline(until));
    if (options.on_renewed) options.on_renewed(deadline);
    look_for_losses(*moved);
  } else if (const auto* jeopardy = std::get_if<client::Jeopardy>(&event.what)) {
    if (options.on_jeopardy) options.on_jeopardy(nanoseconds(jeopardy->left.ns));
  } else {
    lose(std::get<client::Lost>(event.what).why);
  }
}

// The core does the same, but its event might come after the cell has heard of the new TTL.
void SessionState::count_on_at_most(base::Duration ttl) {
  shortened_at_ = rpc::boottime_now();
  shortened_to_ = std::min(client::local_deadline(shortened_at_, ttl), Instant{certain_until_ns});
  certain_until_ns = shortened_to_.ns;
  deadline = std::min(deadline.load(), to_deadline(shortened_to_));
}

void SessionState::end_on_purpose() {
  over = true;
  closed = true;
  cell->engine->unwatch_session(id);
  watchers.clear();
}

void SessionState::lose(const Failure& why) {
  over = true;
  cell->engine->unwatch_session(id);
  auto told = std::exchange(watchers, {});
  Error error = to_error(why);
  if (options.on_lost) options.on_lost(error);
  for (auto& [token, callback] : told) callback(error);
}

// A grant is in doubt if others have ended holds of the lease since it was last checked. Older
// cells count no losses. There the grants are in doubt if the cell counts fewer holds than were
// sure when the renewal was sent.
void SessionState::look_for_losses(const client::DeadlineMoved& moved) {
  const bool counts_fewer = moved.holds && *moved.holds < grants.size();
  if (moved.losses == 0 && !counts_fewer) return;
  std::vector<Held> sure;
  for (const auto& [grant_id, weak] : grants) {
    auto grant = weak.lock();
    if (grant != nullptr && grant->since < moved.sent && grant->is_sure()) {
      const uint64_t token = grant->token;
      sure.emplace_back(std::move(grant), token);
    }
  }
  if (moved.losses != 0 || sure.size() <= *moved.holds) {
    std::erase_if(sure,
                  [&](const Held& held) { return held.first->losses_checked == moved.losses; });
  }
  if (sure.empty()) return;
  cell->start(reading(client::LeaseRequest{lease}),
              [self = shared_from_this(), sure = std::move(sure),
               losses = moved.losses](Outcome&& outcome) {
                if (auto* found = std::get_if<LeaseInfo>(&outcome))
                  self->compare(*found, sure, losses);
              });
}

// A list that is cut says nothing of what is missing in it. Those grants are asked for one by one,
// and only so many after each renewal.
void SessionState::compare(const LeaseInfo& found, const std::vector<Held>& sure, uint32_t losses) {
  std::set<uint64_t> tokens;
  for (const auto& [lock, token] : found.holds) tokens.insert(token);
  size_t questions_left = base::kMaxListedRows;
  for (const Held& held : sure) {
    const bool is_listed = tokens.contains(held.second);
    if (is_listed || found.holds.size() >= found.hold_count) {
      held.first->on_checked(held.second, is_listed, losses);
    } else if (questions_left > 0) {
      --questions_left;
      cell->start(reading(client::VerifyRequest{held.first->lock->name, {held.second}}),
                  [held, losses](Outcome&& outcome) {
                    const auto* verified = std::get_if<client::Verified>(&outcome);
                    if (verified != nullptr)
                      held.first->on_checked(held.second, verified->valid, losses);
                  });
    }
  }
}

void GrantState::on_checked(uint64_t checked_token, bool holds, uint32_t losses) {
  if (!is_sure() || token != checked_token) return;
  losses_checked = losses;
  if (!holds) take_away(why_taken());
}

}  // namespace detail

using base::Instant;
using client::Core;
using client::Effects;
using client::Ref;

Session::Session(std::shared_ptr<detail::SessionState> state) : state_(std::move(state)) {}

Lock Session::lock(std::string_view name, LockOptions options) {
  state_->cell->check_fork();
  if (const auto error = detail::to_request(name, options).check()) {
    throw detail::to_error(client::to_failure(*error));
  }
  detail::max_hold_ms(options);
  return Lock(
      client::make_process_bound<detail::LockState>(state_, std::string(name), std::move(options)));
}

Lock Session::shared_lock(std::string_view name, std::string reason) {
  return lock(name, {Mode::shared, std::move(reason)});
}

Lock Session::semaphore(std::string_view name, uint32_t capacity, uint32_t permits,
                        std::string reason) {
  if (capacity == 0) throw Error(Code::invalid_argument, "a semaphore's capacity is at least 1");
  return lock(name, {.reason = std::move(reason), .capacity = capacity, .permits = permits});
}

Lock Session::election(std::string_view name, std::string value, std::string reason) {
  return lock(name, {.reason = std::move(reason), .election = true, .value = std::move(value)});
}

std::string Session::lease() const {
  return base::lease_text(state_->lease);
}
std::string Session::secret() const {
  return base::hex_text(state_->secret);
}
milliseconds Session::ttl() const {
  return milliseconds(state_->ttl_ms.load());
}
bool Session::alive() const {
  return state_->alive();
}
Deadline Session::deadline() const {
  return state_->deadline;
}
nanoseconds Session::remaining() const {
  return nanoseconds(state_->left().ns);
}

void Session::renew_async(Finished done) {
  state_->cell->start([name = state_->name()](Core& core, Ref ref, Instant now,
                                              Effects& fx) { core.renew(ref, name, now, fx); },
                      detail::report(std::move(done)));
}

void Session::renew() {
  detail::wait_for_finished(*state_->cell, [&](Finished done) { renew_async(std::move(done)); });
}

void Session::set_ttl_async(milliseconds ttl, Finished done) {
  const auto ttl_ms = static_cast<uint64_t>(std::max<int64_t>(ttl.count(), 0));
  if (const auto error = locks::validate_ttl("lease's TTL", ttl_ms)) {
    throw detail::to_error(client::to_failure(*error));
  }
  state_->cell->start(
      [session = state_, ttl_ms](Core& core, Ref ref, Instant now, Effects& fx) {
        session->count_on_at_most(base::Duration::from_ms(static_cast<int64_t>(ttl_ms)));
        core.set_ttl(ref, session->id, ttl_ms, now, fx);
      },
      detail::report([session = state_, ttl_ms, done = std::move(done)](const Error* error) {
        const bool may_be_shorter = error != nullptr && error->code() != Code::unsupported;
        if (error == nullptr || (may_be_shorter && ttl_ms < session->ttl_ms))
          session->ttl_ms = ttl_ms;
        if (done) done(error);
      }));
}

void Session::set_ttl(milliseconds ttl) {
  detail::wait_for_finished(*state_->cell,
                            [&](Finished done) { set_ttl_async(ttl, std::move(done)); });
}

void Session::close_async(Finished done) {
  state_->cell->check_fork();
  if (state_->over.exchange(true)) {
    if (done) done(nullptr);
    return;
  }
  state_->closed = true;
  state_->cell->start([name = state_->name()](Core& core, Ref ref, Instant now,
                                              Effects& fx) { core.close(ref, name, now, fx); },
                      detail::report([done = std::move(done)](const Error* error) {
                        // With the cell, its sessions are closed.
                        if (error != nullptr && error->code() == Code::cancelled) error = nullptr;
                        if (done) done(error);
                      }));
}

void Session::close() {
  detail::wait_for_finished(*state_->cell, [&](Finished done) { close_async(std::move(done)); });
}

OpenedLease Session::detach() {
  state_->cell->check_fork();
  if (state_->over.exchange(true)) throw Error(Code::lease_lost, "the session is over");
  state_->closed = true;
  std::promise<void> done;
  auto detaching = [&] {
    state_->cell->engine->with_core(
        [&](Core& core, Instant now, Effects& fx) { core.detach(state_->id, now, fx); });
    done.set_value();
  };
  if (state_->cell->run(detaching)) done.get_future().wait();
  return {lease(), secret(), ttl(), deadline()};
}

}  // namespace holdfast

#include "bindings/cpp/src/core/endpoint.h"

#include <algorithm>
#include <utility>

namespace holdfast::client {

Endpoint::Slot Endpoint::slot_of(ConnectionId id) const {
  if (current_ && current_->id == id) return Slot::kCurrent;
  if (overdue_ && overdue_->id() == id) return Slot::kOverdue;
  return std::ranges::count(racing_, id, &Demoted::id) > 0 ? Slot::kRacing : Slot::kNone;
}

std::vector<ConnectionId> Endpoint::racing(bool only_unaccepted) const {
  std::vector<ConnectionId> ids;
  for (const Demoted& it : racing_) {
    if (!only_unaccepted || !it.connection.seen.patience.is_accepted()) ids.push_back(it.id());
  }
  return ids;
}

void Endpoint::connect(ConnectionId id, base::Instant now, Effects& fx) {
  // Until something accepts it, an attempt has a socket for each address of the host name, which
  // could exhaust the program's descriptors. Keep only the oldest, in case the link is slow.
  std::vector<ConnectionId> unaccepted = racing(/*only_unaccepted=*/true);
  std::ranges::sort(unaccepted);
  for (size_t i = 1; i < unaccepted.size(); ++i, ++closed_attempts_) {
    fx.closes.push_back(unaccepted[i]);
    forget(unaccepted[i]);
  }
  Observed& seen = current_.emplace(id, last_seen_).seen;
  seen.patience.on_dialled(now);
  // After a failed detour, try the address again, because it may be the member's by now.
  seen.is_detour = is_displaced || (!failures.stranger.empty() && !seen.is_detour);
  fx.log(LogLevel::debug, "connecting to " + address);
  fx.connects.push_back({id, address, seen.is_detour, 0, failures.turn, failures.was_silent});
}

Endpoint::Demoted Endpoint::take_current() {
  last_seen_ = current_->seen;
  has_failed_ = false;
  return {*std::exchange(current_, std::nullopt), failures};
}

void Endpoint::demote() {
  racing_.push_back(take_current());
  failures.last_error = failures.earlier_error;
}

// The attempt that a racing one replaces keeps racing, because the promoted one may only have
// completed its handshake, and may never respond.
ConnectionId Endpoint::promote(ConnectionId id) {
  const auto racer = std::ranges::find(racing_, id, &Demoted::id);
  Demoted promoted = racer != racing_.end() ? std::move(*racer) : *std::exchange(overdue_, {});
  if (racer != racing_.end() && current_) *racer = take_current();
  std::erase_if(racing_, [id](const Demoted& it) { return it.id() == id; });
  const ConnectionId replaced = connection();
  current_ = std::move(promoted.connection);
  failures = std::move(promoted.earlier_failures);
  return replaced;
}

ConnectionId Endpoint::replace(Connection probe) {
  const ConnectionId replaced = connection();
  current_ = std::move(probe);
  failures = {.turn = failures.turn};
  return replaced;
}

void Endpoint::fail(const std::string& why, base::Instant now, bool kept) {
  Demoted failed = take_current();
  has_failed_ = true;
  failures.last_at = now;
  failures.is_absent = failed.connection.state != Connection::State::kIdentified;
  failures.was_silent = failures.was_mute = false;
  failures.last_error = failures.earlier_error = why;
  failures.refusal.reset();
  for (const uint32_t relay : failed.connection.relays) {
    std::erase(failures.relays, relay);
    failures.relays.push_back(relay);
  }
  if (kept) overdue_ = std::move(failed);
}

void Endpoint::forget(ConnectionId id) {
  if (slot_of(id) == Slot::kCurrent) take_current();
  if (slot_of(id) == Slot::kOverdue) overdue_.reset();
  std::erase_if(racing_, [id](const Demoted& it) { return it.id() == id; });
}

void Endpoint::close_racing(Effects& fx) {
  closed_attempts_ = 0;
  for (const Demoted& it : std::exchange(racing_, {})) fx.closes.push_back(it.id());
}

}  // namespace holdfast::client

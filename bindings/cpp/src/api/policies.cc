// Cell: what admins allow: drains, quotas and capacities.
#include <holdfast/holdfast.h>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/commanding.h"
#include "bindings/cpp/src/api/reading.h"

namespace holdfast {

namespace {

using detail::was_there;

void set(detail::CellState& state, locks::SetPolicy body, Finished done) {
  body.by = state.who();
  detail::send_command(state, std::move(body), std::move(done));
}

locks::SetPolicy policy(base::PolicyKind kind, std::string_view name) {
  return {{kind, std::string(name)}, false, {}, {}, {}};
}

locks::SetPolicy end_of(base::PolicyKind kind, std::string_view name) {
  locks::SetPolicy body = policy(kind, name);
  body.end = true;
  return body;
}

base::PolicyKind quota_kind(bool of_owner) {
  return of_owner ? base::PolicyKind::kOwnerQuota : base::PolicyKind::kPrefixQuota;
}

// Of the list of all policies, those of one kind.
template <class Rows>
auto report_part(Rows client::PolicyList::*part, Callback<Rows> done) {
  return detail::report_as<client::PolicyList>(
      std::move(done), [part](client::PolicyList&& list) { return std::move(list.*part); });
}

}  // namespace

void Cell::drain_async(std::string_view prefix, std::string reason, Finished done) {
  locks::SetPolicy body = policy(base::PolicyKind::kDrain, prefix);
  body.reason = std::move(reason);
  set(*state_, std::move(body), std::move(done));
}

void Cell::drain(std::string_view prefix, std::string reason) {
  detail::wait_for_finished(
      *state_, [&](Finished done) { drain_async(prefix, std::move(reason), std::move(done)); });
}

void Cell::undrain_async(std::string_view prefix, Callback<bool> done) {
  set(*state_, end_of(base::PolicyKind::kDrain, prefix), was_there(std::move(done)));
}

bool Cell::undrain(std::string_view prefix) {
  return detail::wait_for_value<bool>(
      *state_, [&](Callback<bool> done) { undrain_async(prefix, std::move(done)); });
}

void Cell::drains_async(Callback<std::vector<Drain>> done) {
  state_->start(detail::reading(client::PoliciesRequest{}),
                report_part(&client::PolicyList::drains, std::move(done)));
}

std::vector<Drain> Cell::drains() {
  return detail::wait_for_value<std::vector<Drain>>(
      *state_, [&](Callback<std::vector<Drain>> done) { drains_async(std::move(done)); });
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): the public signature stays
void Cell::set_quota_async(bool of_owner, std::string_view name, QuotaLimits limits,
                           std::string reason, Finished done) {
  locks::SetPolicy body = policy(quota_kind(of_owner), name);
  body.limits = {limits.leases, limits.locks, limits.waiters, limits.bytes};
  body.reason = std::move(reason);
  set(*state_, std::move(body), std::move(done));
}

void Cell::set_quota(bool of_owner, std::string_view name, QuotaLimits limits, std::string reason) {
  detail::wait_for_finished(*state_, [&](Finished done) {
    set_quota_async(of_owner, name, limits, std::move(reason), std::move(done));
  });
}

void Cell::end_quota_async(bool of_owner, std::string_view name, Callback<bool> done) {
  set(*state_, end_of(quota_kind(of_owner), name), was_there(std::move(done)));
}

bool Cell::end_quota(bool of_owner, std::string_view name) {
  return detail::wait_for_value<bool>(
      *state_, [&](Callback<bool> done) { end_quota_async(of_owner, name, std::move(done)); });
}

void Cell::quotas_async(Callback<std::vector<Quota>> done) {
  state_->start(detail::reading(client::PoliciesRequest{}),
                report_part(&client::PolicyList::quotas, std::move(done)));
}

std::vector<Quota> Cell::quotas() {
  return detail::wait_for_value<std::vector<Quota>>(
      *state_, [&](Callback<std::vector<Quota>> done) { quotas_async(std::move(done)); });
}

void Cell::set_capacity_async(std::string_view name, uint32_t capacity, std::string reason,
                              Finished done) {
  if (capacity == 0) {
    throw Error(Code::invalid_argument, "a semaphore's capacity must be at least 1");
  }
  detail::send_command(
      *state_, locks::SetCapacity{std::string(name), capacity, std::move(reason), state_->who()},
      std::move(done));
}

void Cell::set_capacity(std::string_view name, uint32_t capacity, std::string reason) {
  detail::wait_for_finished(*state_, [&](Finished done) {
    set_capacity_async(name, capacity, std::move(reason), std::move(done));
  });
}

void Cell::reset_capacity_async(std::string_view name, Callback<bool> done) {
  detail::send_command(*state_, locks::SetCapacity{std::string(name), 0, {}, state_->who()},
                       was_there(std::move(done)));
}

bool Cell::reset_capacity(std::string_view name) {
  return detail::wait_for_value<bool>(
      *state_, [&](Callback<bool> done) { reset_capacity_async(name, std::move(done)); });
}

std::vector<Capacity> Cell::capacities() {
  return detail::read_now<client::PolicyList>(*state_, client::PoliciesRequest{}).capacities;
}

}  // namespace holdfast

#include "bindings/cpp/src/core/waits.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/mutant.h"

namespace holdfast::client {

namespace {

base::AgentId& agent_of(Op& op) {
  return op.kind == OpKind::kAcquire ? op.body<locks::Acquire>().agent
                                     : op.body<locks::Convert>().agent;
}

bool share_a_lock(const locks::Acquire& a, const locks::Acquire& b) {
  return std::ranges::any_of(a.locks, [&](const locks::LockRequest& lock) {
    return std::ranges::find(b.locks, lock.name, &locks::LockRequest::name) != b.locks.end();
  });
}

}  // namespace

// An acquire of several locks is counted in its first lock's line, but is never queued there.
Waits::LineKey Waits::key_of(const Op& acquire) {
  const auto& locks = acquire.body<locks::Acquire>().locks;
  return {acquire.session, locks.empty() ? std::string() : locks.front().name};
}

void Waits::begin_acquire(Op& op, base::AgentId owner, std::vector<HoldTerms> terms) {
  if (op.session == 0) {
    agent_of(op) = owner;
    return submit(op);
  }
  Wait& wait = waits_[op.id] = {{op.session, owner, {}}, std::move(terms), {}};
  Line& line = lines_[key_of(op)];
  const bool is_crowded = line.admitted > 0 && (!line.queued.empty() || admitted_ >= crowd_);
  wait.is_in_line = is_crowded && op.wait && op.body<locks::Acquire>().locks.size() == 1 &&
                    !agents_.has_claims(op.session, owner);
  if (!wait.is_in_line) return admit(op, wait, &line);
  line.queued.insert(op.id);
}

void Waits::begin_conversion(Op& op, base::AgentId owner, std::shared_ptr<Hold> hold) {
  Wait& wait = waits_[op.id] = {{op.session, owner, {}}, {}, std::move(hold)};
  admit(op, wait, nullptr);
}

void Waits::admit(Op& op, Wait& wait, Line* line) {
  if (line != nullptr) {
    ++line->admitted;
    ++admitted_;
  }
  wait.is_in_line = false;
  wait.claimant = agents_.for_wait(op.session, wait.claimant.owner);
  agents_.add(wait.claimant);
  agent_of(op) = wait.claimant.at_cell;
  submit(op);
}

void Waits::submit(Op& op) {
  if (op.in_flight != 0) return;  // it was pipelined with its session's open
  if (op.kind == OpKind::kConvert || !may_hold_already(op.body<locks::Acquire>())) {
    return outbox_.submit(op);
  }
  behind_unsettled_.insert(op.id);
}

bool Waits::may_hold_already(const locks::Acquire& wanted) const {
  if (HF_MUTANT(asks_again_too_soon)) return false;
  return std::ranges::any_of(unsettled_, [&](const auto& each) {
    const locks::Acquire& given_up = each.second;
    return given_up.lease == wanted.lease && given_up.agent == wanted.agent &&
           (wanted.agent || share_a_lock(given_up, wanted));
  });
}

void Waits::submit_settled() {
  for (const CallId id : std::exchange(behind_unsettled_, {})) submit(*calls_.find(id));
}

void Waits::end(const Op& op) {
  behind_unsettled_.erase(op.id);
  if (unsettled_.erase(op.id) != 0 && op.kind != OpKind::kConvert) submit_settled();
  const auto wait = waits_.extract(op.id);
  if (wait.empty()) return;
  agents_.remove(wait.mapped().claimant);
  if (op.kind == OpKind::kAcquire) leave_line(op, wait.mapped());
}

void Waits::leave_line(const Op& acquire, const Wait& wait) {
  const auto found = lines_.find(key_of(acquire));
  Line& line = found->second;
  if (wait.is_in_line) {
    line.queued.erase(acquire.id);
  } else {
    --line.admitted;
    --admitted_;
  }
  // Each line always has at least one admitted wait, whose completion advances the line.
  while (!line.queued.empty() && (line.admitted == 0 || admitted_ < crowd_)) {
    if (HF_MUTANT(line_stands_still)) return;
    const CallId next = line.queued.extract(line.queued.begin()).value();
    admit(*calls_.find(next), waits_.at(next), &line);
  }
  if (line.admitted == 0) lines_.erase(found);
}

size_t Waits::claims() const {
  return std::ranges::count_if(
      waits_, [](const auto& each) { return static_cast<bool>(each.second.claimant.at_cell); });
}

void Waits::check_invariants() const {
  size_t admitted = 0;
  for (const auto& [key, line] : lines_) {
    HF_ASSERT(line.admitted > 0 || HF_MUTANT(line_stands_still));
    admitted += line.admitted;
    for (const CallId id : line.queued) HF_ASSERT(waits_.at(id).is_in_line);
  }
  HF_ASSERT(admitted == admitted_);
  HF_ASSERT(behind_unsettled_.empty() || !unsettled_.empty());
  for (const auto& [id, wait] : waits_) HF_ASSERT(calls_.find(id) != nullptr);
  for (const auto& [id, acquire] : unsettled_) HF_ASSERT(calls_.find(id) != nullptr);
}

}  // namespace holdfast::client

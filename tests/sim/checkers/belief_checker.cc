#include "tests/sim/checkers/belief_checker.h"

#include <algorithm>
#include <utility>

#include "tests/unit/lockcore/locks/simple_model.h"

namespace holdfast::sim {

void BeliefChecker::begin_belief(uint32_t client, const std::string& lock, base::Mode mode,
                                 base::Token token, std::function<bool()> believes) {
  auto& beliefs = beliefs_[lock];
  beliefs.push_back(Belief{client, mode, token, std::move(believes)});
  check(lock, beliefs.back(), beliefs);
}

void BeliefChecker::end_belief(uint32_t client, const std::string& lock, base::Token token) {
  std::erase_if(beliefs_[lock], [&](const Belief& belief) {
    return belief.client == client && belief.token == token;
  });
}

void BeliefChecker::begin_session(uint32_t client, base::LeaseId lease,
                                  std::function<bool()> believes) {
  std::vector<Owner>& owners = owners_[lease];
  for (const Owner& other : owners) {
    if (!counts(other) || !trusts(client)) continue;
    world_.fail("client " + std::to_string(client) + " is given lease " +
                std::to_string(lease.value) + ", in which client " + std::to_string(other.client) +
                " still believes");
  }
  owners.push_back({client, std::move(believes)});
}

void BeliefChecker::on_lease_ended(base::LeaseId lease) {
  const auto owners = owners_.find(lease);
  if (owners == owners_.end()) return;
  for (const Owner& owner : owners->second) {
    if (!counts(owner)) continue;
    world_.fail("lease " + std::to_string(lease.value) + " ends while client " +
                std::to_string(owner.client) + " counts on it");
  }
  owners_.erase(owners);
}

// An adopter waits by its own clock until its predecessor's belief is over.
void BeliefChecker::on_adopted_closed(base::LeaseId lease) {
  const auto owners = owners_.find(lease);
  if (owners == owners_.end()) return;
  const bool clocks_tell = std::ranges::all_of(
      owners->second, [this](const Owner& owner) { return trusts(owner.client); });
  if (clocks_tell) return on_lease_ended(lease);
  owners_.erase(owners);
}

void BeliefChecker::check(uint32_t client) {
  for (const auto& [lock, beliefs] : beliefs_) {
    for (const Belief& belief : beliefs) {
      if (belief.client == client) check(lock, belief, beliefs);
    }
  }
}

void BeliefChecker::check(const std::string& lock, const Belief& one,
                          const std::vector<Belief>& all) {
  if (!trusts(one.client) || !one.believes()) return;
  for (const Belief& other : all) {
    if (&other == &one || !trusts(other.client) || !other.believes()) continue;
    if (locks::SimpleModel::is_compatible(other.mode, one.mode)) continue;
    world_.fail("clients " + std::to_string(other.client) + " and " + std::to_string(one.client) +
                " both believe that they hold " + lock + ", with tokens " +
                std::to_string(other.token.value) + " and " + std::to_string(one.token.value) +
                ", in modes " + base::mode_name(other.mode) + " and " + base::mode_name(one.mode));
  }
}

}  // namespace holdfast::sim

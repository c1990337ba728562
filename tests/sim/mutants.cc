#include "tests/sim/mutants.h"

#include <algorithm>
#include <array>

#include "tests/sim/planted/client.h"
#include "tests/sim/planted/locks.h"
#include "tests/sim/planted/paxos.h"

namespace holdfast::sim {
namespace {

constexpr auto kMutants = [] {
  constexpr size_t kAll = kOfPaxos.size() + kOfLeaseTime.size() + kOfTheLibrary.size() +
                          kOfItsConnections.size() + kOfTheStateMachine.size() + kOfSlices.size() +
                          kOfNewCells.size() + kOfTenants.size() + kOfBadDays.size() +
                          kOfForcedHolds.size();
  std::array<Mutant, kAll> all{};
  auto end = std::ranges::copy(kOfPaxos, all.begin()).out;
  end = std::ranges::copy(kOfLeaseTime, end).out;
  end = std::ranges::copy(kOfTheLibrary, end).out;
  end = std::ranges::copy(kOfItsConnections, end).out;
  end = std::ranges::copy(kOfTheStateMachine, end).out;
  end = std::ranges::copy(kOfForcedHolds, end).out;
  end = std::ranges::copy(kOfSlices, end).out;
  end = std::ranges::copy(kOfNewCells, end).out;
  end = std::ranges::copy(kOfBadDays, end).out;
  std::ranges::copy(kOfTenants, end);
  return all;
}();

}  // namespace

std::span<const Mutant> mutants() {
  return kMutants;
}

const Mutant* find_mutant(std::string_view name) {
  const auto found = std::ranges::find(kMutants, name, &Mutant::name);
  return found == kMutants.end() ? nullptr : &*found;
}

}  // namespace holdfast::sim

#include "lockcore/paxos/text.h"

#include <fmt/format.h>

namespace holdfast::paxos {

std::string node_text(base::NodeId id, const std::string& address) {
  return fmt::format("node {} ({})", id.value, address);
}

std::string cell_text(base::CellId cell) {
  return fmt::format("cell {:016x}", cell.value);
}

std::string cluster_text(const std::vector<base::Member>& members) {
  std::string text;
  for (const base::Member& member : members) {
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", member.id.value, member.address);
  }
  return text;
}

std::string membership_text(const base::Config& config) {
  std::vector<base::Member> voters, learners;
  for (const base::Member& member : config.members) {
    (member.voter ? voters : learners).push_back(member);
  }
  if (learners.empty()) return fmt::format("voters {}", cluster_text(voters));
  return fmt::format("voters {}; learners {}", cluster_text(voters), cluster_text(learners));
}

}  // namespace holdfast::paxos

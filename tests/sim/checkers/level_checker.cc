#include "tests/sim/checkers/level_checker.h"

#include <algorithm>

#include "lockcore/locks/command.h"
#include "tests/sim/checkers/log_checker.h"

namespace holdfast::sim {
namespace {

// By itself, not by locks::level_of().
uint64_t level_needed(const locks::Command& command) {
  const locks::Body& body = command.body;
  const auto is_of_level_4 = []<class Body>(const Body& it) {
    if constexpr (std::is_same_v<Body, locks::OpenLease>) return it.min_hold_ms != 0;
    if constexpr (std::is_same_v<Body, locks::Acquire>) return it.max_hold_ms != 0;
    if constexpr (std::is_same_v<Body, locks::Release>) return it.overdue;
    return std::is_same_v<Body, locks::SetLeaseTtl> || std::is_same_v<Body, locks::ClaimLease> ||
           std::is_same_v<Body, locks::SetCapacity> || std::is_same_v<Body, locks::SetRule> ||
           std::is_same_v<Body, locks::EnableRules>;
  };
  const auto* release = std::get_if<locks::Release>(&body);
  if (release != nullptr && !release->note.empty()) return 6;
  const auto* acquire = std::get_if<locks::Acquire>(&body);
  if (acquire != nullptr && acquire->opened_by != 0) return 6;
  const auto* registration = std::get_if<locks::RegisterClient>(&body);
  if (registration != nullptr && registration->ticket) return 6;
  const auto* rule = std::get_if<locks::SetRule>(&body);
  if (rule != nullptr && rule->key.who == "@tls:any") return 5;
  if (command.by.is_named() && std::holds_alternative<locks::Reconfigure>(body)) return 5;
  if (command.by.is_named() || std::visit(is_of_level_4, body)) return 4;
  const auto* close = std::get_if<locks::CloseLease>(&body);
  if (close != nullptr && !close->note.empty()) return 3;
  const auto* open = std::get_if<locks::OpenLease>(&body);
  if (open != nullptr && open->caller) return 3;
  return std::holds_alternative<locks::AdoptLease>(body) ? 2 : 1;
}

}  // namespace

void LevelChecker::on_started(base::NodeId node, base::FeatureLevel level) {
  Node& known = nodes_[node];
  known = {level, std::max(known.highest, level)};
}

void LevelChecker::on_written(const base::Entry& entry) {
  if (entry.kind != base::EntryKind::kReconfigure) return;
  const std::optional<base::Config> config = config_in(entry);
  if (!config || config->level <= raised_) return;
  raised_ = config->level;
  for (const base::Member& member : config->members) {
    if (!member.incarnation || nodes_[member.id].highest >= raised_) continue;
    world_.fail("the cell is to use feature level " + std::to_string(raised_.value) +
                ", which no process of " + name(member.id) + " ever knew");
  }
}

void LevelChecker::on_chosen(const base::Entry& entry, base::FeatureLevel level) {
  if (level >= base::kFeatureLevel || entry.kind == base::EntryKind::kNoOp) return;
  std::string why;
  const auto batch = locks::decode_batch(*entry.value, why);
  if (!batch) return;  // the model says so
  for (const locks::Command& command : batch->commands) {
    if (std::max(batch->level.value, level_needed(command)) <= level.value) continue;
    world_.fail("slot " + std::to_string(entry.slot.value) +
                " has a command above the feature level of the cell, " +
                std::to_string(level.value));
  }
}

void LevelChecker::on_applied(base::NodeId node, base::FeatureLevel level) {
  const base::FeatureLevel known = nodes_[node].now;
  if (level <= known) return;
  world_.fail(name(node) + " goes on at feature level " + std::to_string(level.value) +
              ", and knows " + std::to_string(known.value));
}

}  // namespace holdfast::sim

#include "tests/sim/checkers/heir_checker.h"

#include <map>
#include <string>

namespace holdfast::sim {

void HeirChecker::fail(const std::string& what) {
  world_.fail("a new cell " + what);
}

void HeirChecker::on_made(base::NodeId node, const Directory& found, const Old& old) {
  check_log(found.log, node);
  if (found.log.config.level < old.level) {
    fail("uses feature level " + std::to_string(found.log.config.level.value) +
         ", and what it begins with is of level " + std::to_string(old.level.value));
  }
  check_state(found.rows, old);
}

void HeirChecker::check_log(const base::RecoveredLog& log, base::NodeId node) {
  if (!log.config.cell || lived_.contains(log.config.cell)) fail("has the id of an older one");
  const base::Member* self = log.config.find(node);
  const bool is_member = self != nullptr && self->voter && self->incarnation == log.incarnation;
  if (!is_member || log.founding != base::FoundingState::kFounded) {
    fail("doesn't know its own node " + std::to_string(node.value));
  }
  if (!log.entries.empty()) {
    fail("has slot " + std::to_string(log.entries.front().slot.value) + " of the old one's log");
  }
  if (!log.peers.empty()) fail("remembers nodes of the old one");
}

void HeirChecker::check_state(const base::StateRows& rows, const Old& old) {
  if (rows.meta.applied <= old.last_slot) {
    fail("begins at slot " + std::to_string(rows.meta.applied.value) +
         ", and the old log went to " + std::to_string(old.last_slot.value));
  }
  if (rows.meta.revision < old.newest) {
    fail("begins with revision " + std::to_string(rows.meta.revision.value) + ", and token " +
         std::to_string(old.newest.value) + " was granted before");
  }
  if (rows.meta.revision < old.least) {
    fail("begins with revision " + std::to_string(rows.meta.revision.value) +
         ", and the operator said " + std::to_string(old.least.value));
  }
  const std::map<std::string, size_t> ended = {
      {"leases", rows.leases.size()},   {"locks", rows.locks.size()},
      {"holds", rows.holds.size()},     {"waiters", rows.waiters.size()},
      {"clients", rows.clients.size()}, {"answers", rows.answers.size()}};
  for (const auto& [what, count] : ended) {
    if (count != 0) fail("begins with " + std::to_string(count) + " " + what + " of the old one");
  }
  const locks::SimpleModel heir = old.model.heir(0);
  std::map<std::string, base::KeyRow> keys;
  for (const base::KeyRow& key : rows.keys) keys.emplace(key.key, key);
  std::map<std::string, uint64_t> sequences;
  for (const base::SequenceRow& row : rows.sequences) sequences.emplace(row.prefix, row.last);
  std::map<base::PolicyKey, base::QuotaLimits> policies;
  for (const base::PolicyRow& row : rows.policies) policies.emplace(row.key, row.limits);
  const auto compare = [this](const char* what, const auto& has, const auto& should) {
    if (has == should) return;
    fail("begins with " + std::to_string(has.size()) + " " + what + ", and should with " +
         std::to_string(should.size()) + ", or with other ones");
  };
  compare("keys", keys, heir.keys());
  compare("counters", sequences, heir.sequences());
  // The drains of a wait are left to RestoreWaitChecker.
  std::map<base::PolicyKey, base::QuotaLimits> inherited = heir.policies();
  const base::PolicyKey timer{base::PolicyKind::kDrain, "/restore"};
  const base::PolicyKey whole_cell{base::PolicyKind::kDrain, ""};
  for (auto* each : {&policies, &inherited}) {
    each->erase(timer);
    each->erase(whole_cell);
  }
  compare("policies", policies, inherited);
  locks::ModelRules rules{rows.meta.rules_enabled, {}};
  for (const base::RuleRow& row : rows.rules) rules.rules.emplace(row.key, row.right);
  if (rules != heir.rules()) fail("begins with other rules of access than the old one had");
}

}  // namespace holdfast::sim

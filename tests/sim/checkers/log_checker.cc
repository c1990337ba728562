#include "tests/sim/checkers/log_checker.h"

#include <algorithm>

#include "lockcore/base/ballot_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/command.h"
#include "tests/sim/options.h"

namespace holdfast::sim {
namespace {

bool same(const base::Entry& a, const base::Entry& b) {
  return a.kind == b.kind && (a.value == b.value || *a.value == *b.value);
}

std::string name_of(const base::Entry& entry) {
  return "slot " + std::to_string(entry.slot.value) + " in ballot " +
         base::ballot_text(entry.ballot);
}

}  // namespace

std::set<base::NodeId> voters_of(const base::Config& config) {
  std::set<base::NodeId> voters;
  for (const base::Member& member : config.members) {
    if (member.voter) voters.insert(member.id);
  }
  return voters;
}

std::optional<base::Config> config_in(const base::Entry& change) {
  std::string why;
  const auto batch = locks::decode_batch(*change.value, why);
  const locks::Reconfigure* body = batch ? locks::as_reconfigure(*batch) : nullptr;
  return body != nullptr ? std::optional(body->config) : std::nullopt;
}

bool is_quorum(const base::Config& config, const NodeSet& nodes) {
  size_t voters = 0, in_favour = 0;
  for (const base::Member& member : config.members) {
    voters += member.voter;
    in_favour += member.voter && nodes.contains(member.id);
  }
  return in_favour > voters / 2;
}

LogChecker::LogChecker(World& world, uint32_t voters, base::FeatureLevel level, OnChosen on_chosen)
    : world_(world), on_chosen_(std::move(on_chosen)), chosen_(1) {
  base::Config& founded = configs_[base::Slot{1}];
  founded.version = {1};
  founded.level = level;
  for (uint32_t i = 1; i <= voters; ++i) {
    const base::NodeId id{i};
    founded.members.push_back({id, {}, first_address(id), true});
  }
}

void LogChecker::begin_with(const base::Config& config, base::Slot applied) {
  configs_ = {{base::Slot{1}, config}};
  base::Entry before;  // whatever it was
  before.value = std::make_shared<const std::string>();
  chosen_.assign(applied.value + 1, before);
  contiguous_ = applied;
}

const base::Config& LogChecker::config_of(base::Slot slot) const {
  return std::prev(configs_.upper_bound(std::max(slot, base::Slot{1})))->second;
}

bool LogChecker::changes_between(base::Slot from, base::Slot through) const {
  const auto next = changes_.upper_bound(from);
  return next != changes_.end() && *next <= through;
}

LogChecker::Proposal& LogChecker::proposal_of(const base::Entry& entry) {
  if (proposals_.size() <= entry.slot.value) proposals_.resize(entry.slot.value + 1);
  Proposals& proposals = proposals_[entry.slot.value];
  const auto found = std::ranges::find_if(proposals, [&entry](const Proposal& proposal) {
    return proposal.entry.ballot == entry.ballot;
  });
  return found != proposals.end() ? *found : proposals.emplace_back(Proposal{entry, {}});
}

void LogChecker::on_written(base::NodeId node, const base::Entry& entry) {
  if (same(proposal_of(entry).entry, entry)) return;
  world_.fail(name_of(entry) + " has two values; node " + std::to_string(node.value) +
              " has the second");
}

void LogChecker::on_durable(base::NodeId node, const base::Entry& entry) {
  Proposal& proposal = proposal_of(entry);
  proposal.durable_on.insert(node);
  if (entry.slot <= contiguous_) check_second(proposal);
  choose_next();
}

void LogChecker::on_mended(base::NodeId node, const base::Entry& entry) {
  if (entry.slot > contiguous_ && is_pair()) return;
  if (entry.slot <= contiguous_ && same(chosen_[entry.slot.value], entry)) return;
  world_.fail(name(node) + " puts " + name_of(entry) +
              ", which isn't chosen, in the place of a damaged row (P11)");
}

bool LogChecker::is_decided(const Proposal& proposal) const {
  return is_quorum(config_of(proposal.entry.slot), proposal.durable_on);
}

void LogChecker::check_second(const Proposal& proposal) {
  if (!is_decided(proposal)) return;
  if (same(chosen_[proposal.entry.slot.value], proposal.entry)) return;
  world_.fail(name_of(proposal.entry) + " is the second value chosen there");
}

// Who decides about a slot is known once all below it is chosen.
void LogChecker::choose_next() {
  while (contiguous_.value + 1 < proposals_.size()) {
    const Proposals& proposals = proposals_[contiguous_.value + 1];
    const auto decided = std::ranges::find_if(
        proposals, [this](const Proposal& proposal) { return is_decided(proposal); });
    if (decided == proposals.end()) return;
    contiguous_ = contiguous_.next();
    const base::Entry& entry = chosen_.emplace_back(decided->entry);
    for (const Proposal& other : proposals) check_second(other);
    if (entry.kind == base::EntryKind::kReconfigure) reconfigure(entry.slot, *entry.value);
    on_chosen_(entry);
  }
}

void LogChecker::reconfigure(base::Slot slot, const std::string& value) {
  changes_.insert(slot);
  std::string why;
  const auto batch = locks::decode_batch(value, why);
  const locks::Reconfigure* change = batch ? locks::as_reconfigure(*batch) : nullptr;
  if (change == nullptr) return world_.fail("a membership change that can't be read: " + why);
  const base::Config& before = config();
  if (change->config.version != before.version.next()) return;  // decided too late: does nothing
  if (change->config.level < before.level) {
    world_.fail("the cell's feature level goes down at slot " + std::to_string(slot.value));
  }
  std::set<std::string> addresses;
  for (const base::Member& member : change->config.members) addresses.insert(member.address);
  if (addresses.size() < change->config.members.size()) {
    world_.fail("two members have one address at slot " + std::to_string(slot.value));
  }
  const auto old_voters = voters_of(before), new_voters = voters_of(change->config);
  std::set<base::NodeId> differ;
  std::ranges::set_symmetric_difference(old_voters, new_voters,
                                        std::inserter(differ, differ.begin()));
  if (differ.size() > 1) {
    world_.fail("the membership changes by " + std::to_string(differ.size()) + " voters at slot " +
                std::to_string(slot.value) + ": quorums before and after it need not meet (P9)");
  }
  for (const base::NodeId node : new_voters) {
    const uint64_t has = applied_[node].value + base::kMaxPromotionLag + base::kMaxSlotsInFlight;
    if (old_voters.contains(node) || has >= slot.value) continue;
    world_.fail(name(node) + " is promoted at slot " + std::to_string(slot.value) +
                ", and has applied " + std::to_string(applied_[node].value));
  }
  configs_[slot.next()] = change->config;
}

void LogChecker::on_left(base::NodeId node) {
  const auto removal = std::ranges::find_if(
      configs_, [node](const auto& made) { return made.second.has_removed(node); });
  if (removal == configs_.end() || removal == configs_.begin()) return;
  NodeSet know;
  for (const auto& [other, through] : recorded_) {
    if (through.next() >= removal->first) know.insert(other);
  }
  // Of those who vote since then, or after one of the changes that followed.
  const bool may_leave = std::any_of(
      removal, configs_.end(), [&know](const auto& made) { return is_quorum(made.second, know); });
  if (may_leave) return;
  world_.fail(name(node) + " ends before a majority of the others has recorded its removal (P9)");
}

void LogChecker::on_applied(base::NodeId node, base::Slot through) {
  applied_[node] = through;
  applied_anywhere_ = std::max(applied_anywhere_, through);
  if (through > contiguous_) {
    world_.fail(name(node) + " applied slot " + std::to_string(through.value) +
                ", but only those through " + std::to_string(contiguous_.value) +
                " are durable on a quorum");
  }
}

void LogChecker::check_read(base::NodeId node, base::Slot slot, base::Slot then) const {
  if (slot >= then) return;
  world_.fail(name(node) + " answers a read from slot " + std::to_string(slot.value) + "; slot " +
              std::to_string(then.value) + " was applied before it was asked (2.8)");
}

}  // namespace holdfast::sim

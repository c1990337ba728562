#include "tests/sim/checkers/state_checker.h"

#include <algorithm>
#include <unordered_map>

#include "lockcore/locks/digest.h"
#include "tests/sim/checkers/digest_checker.h"

namespace holdfast::sim {

void StateChecker::begin_with(base::StateRows rows) {
  newest_ = rows.meta.applied;
  newest_cell_time_ms_ = rows.meta.cell_time_ms;
  first_ = std::move(rows);
  reset_reference();
}

// -- after every turn -----------------------------------------------------------------------------

void StateChecker::on_applied(base::NodeId node, base::Slot before, const locks::LockTable& table) {
  const base::MetaRow& meta = table.meta();
  if (!compare_meta(node, meta)) return;
  model_.check_rest(node, before, table);
  // Slots may be seen out of order, from nodes that lag: only the newest state tells of growth.
  const bool is_ahead = meta.applied > newest_;
  if (is_ahead) {
    // Of a node that went on from a snapshot: what others changed meanwhile nobody saw.
    check_cell_time(meta);
    before = std::min(before, newest_);
    newest_ = meta.applied;
    model_.check_events(node, table);
  }
  for (const ModelChecker::Changed* changed : model_.changed_between(before, meta.applied)) {
    if (world_.failed()) return;
    const locks::LockInfo lock = table.describe(changed->lock);
    model_.check_lock(node, table, lock, *changed);
    if (is_ahead) check_holds(node, table, lock);
  }
}

bool StateChecker::compare_meta(base::NodeId node, const base::MetaRow& meta) {
  const size_t slot = meta.applied.value;
  if (metas_.size() <= slot) metas_.resize(slot + 1);
  base::MetaRow& known = metas_[slot];
  if (!known.applied) known = meta;
  if (known == meta) return true;
  const auto differs = [](const char* what, uint64_t has, uint64_t others) {
    if (has == others) return std::string();
    return "\n  " + std::string(what) + ": " + std::to_string(has) + ", others have " +
           std::to_string(others);
  };
  world_.fail(name(node) + " has another state after slot " + std::to_string(slot) +
              " than other nodes" + differs("revision", meta.revision.value, known.revision.value) +
              differs("cell time", meta.cell_time_ms, known.cell_time_ms) +
              differs("wall time", meta.wall_ms, known.wall_ms) +
              differs("leader", meta.leader.node.value, known.leader.node.value) +
              differs("its round", meta.leader.round, known.leader.round) +
              differs("membership", meta.config_version.value, known.config_version.value) +
              differs("digest of all events", meta.event_digest, known.event_digest));
  return false;
}

void StateChecker::check_cell_time(const base::MetaRow& meta) {
  if (meta.cell_time_ms < newest_cell_time_ms_) {
    world_.fail("cell time turns back to " + std::to_string(meta.cell_time_ms) + " ms from " +
                std::to_string(newest_cell_time_ms_) + " at slot " +
                std::to_string(meta.applied.value));
  }
  newest_cell_time_ms_ = meta.cell_time_ms;
}

// -- one lock -------------------------------------------------------------------------------------

void StateChecker::check_holds(base::NodeId node, const locks::LockTable& table,
                               const locks::LockInfo& lock) {
  check_conflicts(node, table, lock);
  check_permit_numbers(lock);
  Seen& seen = seen_[lock.name];
  for (const locks::HolderInfo& hold : lock.holders) {
    const bool has_ended = table.ended_leases().contains(hold.lease) || hold.ends_cell_ms != 0;
    if (table.lease(hold.lease) == nullptr && !has_ended) {
      world_.fail("a hold of " + lock.name + " has no lease");
    }
    if (hold.token > table.meta().revision) world_.fail("a token above the revision");
    if (std::ranges::find(seen.holds, hold.token) != seen.holds.end()) continue;
    check_token(lock, hold, seen);
    check_order(lock, hold, seen);
  }
  seen.holds.clear();
  for (const locks::HolderInfo& hold : lock.holders) seen.holds.push_back(hold.token);
  seen.queue.clear();
  for (const locks::WaiterInfo& waiter : lock.waiters) {
    seen.queue.emplace_back(waiter.lease, waiter.holder);
  }
}

void StateChecker::check_permit_numbers(const locks::LockInfo& lock) {
  std::vector<uint32_t> all;
  for (const locks::HolderInfo& hold : lock.holders) {
    all.insert(all.end(), hold.permit_numbers.begin(), hold.permit_numbers.end());
  }
  std::ranges::sort(all);
  if (std::ranges::adjacent_find(all) == all.end()) return;
  world_.fail("two holds of " + lock.name + " have the same permit number (M4)");
}

void StateChecker::check_conflicts(base::NodeId node, const locks::LockTable& table,
                                   const locks::LockInfo& lock) {
  if (lock.name == kResizedSemaphore) return;  // it may be over its capacity: the model knows
  uint64_t permits = 0;
  bool conflicts = false;
  for (size_t i = 0; i < lock.holders.size(); ++i) {
    permits += lock.holders[i].permits;
    for (size_t other = 0; other < i; ++other) {
      conflicts |=
          !locks::SimpleModel::is_compatible(lock.holders[i].mode, lock.holders[other].mode);
    }
  }
  if (lock.capacity != 0 ? permits <= lock.capacity : !conflicts) return;
  world_.fail("conflicting holds of " + lock.name + " in the state of node " +
              std::to_string(node.value) + " at slot " +
              std::to_string(table.meta().applied.value));
}

void StateChecker::check_token(const locks::LockInfo& lock, const locks::HolderInfo& hold,
                               Seen& seen) {
  if (hold.mode == base::Mode::kNull) return;  // conflicts with nothing
  if (hold.token <= seen.newest_exclusive) {
    world_.fail("a later grant of " + lock.name + " has the token " +
                std::to_string(hold.token.value) + ", not above " +
                std::to_string(seen.newest_exclusive.value));
  }
  if (hold.mode == base::Mode::kExclusive) seen.newest_exclusive = hold.token;
}

void StateChecker::check_order(const locks::LockInfo& lock, const locks::HolderInfo& hold,
                               const Seen& seen) {
  // Upgrades go ahead of those who wait: of locks that have them the model knows the order.
  if (!lock.name.starts_with("lock/") || model_.model().goes_on(hold.token)) return;
  // A holder id is used once. Who was in the queue at the last look asked then, others later.
  const auto asked = std::ranges::find(seen.queue, std::pair(hold.lease, hold.holder));
  for (auto earlier = seen.queue.begin(); earlier != asked; ++earlier) {
    const auto waiter = std::ranges::find_if(lock.waiters, [&](const locks::WaiterInfo& each) {
      return each.lease == earlier->first && each.holder == earlier->second;
    });
    if (waiter == lock.waiters.end()) continue;
    if (waiter->mode != base::Mode::kExclusive && hold.mode != base::Mode::kExclusive) continue;
    world_.fail("the hold of " + lock.name + " with token " + std::to_string(hold.token.value) +
                " overtook the waiter " + std::to_string(waiter->lease.value) + "/" +
                std::to_string(waiter->holder.value));
  }
}

// -- all of it ------------------------------------------------------------------------------------

bool StateChecker::is_drawn(base::Slot slot) const {
  return base::Random(draws_ ^ slot.value).next() % 1000 < static_cast<uint64_t>(options_.look);
}

void StateChecker::compare_digest(base::NodeId node, const base::StateRows& rows) {
  const uint64_t digest = locks::digest_of(rows);
  const base::Slot slot = rows.meta.applied;
  if (digests_.emplace(slot, digest).first->second == digest) return;
  world_.fail(name(node) + " has another state after slot " + std::to_string(slot.value) +
              " than other nodes" + differences(rows));
}

// That takes a hundred digests: a few times in a run.
void StateChecker::check_digest(const base::StateRows& rows) {
  const uint64_t slot = rows.meta.applied.value;
  if (slot < check_digest_from_) return;
  check_digest_from_ = 8 * slot;
  if (const auto field = field_outside_digest(rows, base::Random(draws_ ^ slot))) {
    world_.fail("the digest of a state doesn't cover " + *field);
  }
}

// Which tables aren't as the chosen commands make them, on a lock table without any disk.
std::string StateChecker::differences(const base::StateRows& rows) {
  lead_to(rows.meta.applied);
  const base::StateRows should = reference_.rows();
  std::string text;
  const auto compare = [&](const char* name, auto member) {
    base::StateRows a, b;
    a.*member = rows.*member;
    b.*member = should.*member;
    if (locks::digest_of(a) == locks::digest_of(b)) return;
    text += "\n  table `" + std::string(name) + "` differs from what the chosen commands make: " +
            std::to_string((rows.*member).size()) + " rows, should be " +
            std::to_string((should.*member).size());
  };
  compare("lease", &base::StateRows::leases);
  compare("lock", &base::StateRows::locks);
  compare("hold", &base::StateRows::holds);
  compare("waiter", &base::StateRows::waiters);
  compare("client", &base::StateRows::clients);
  compare("answer", &base::StateRows::answers);
  compare("key", &base::StateRows::keys);
  compare("sequence", &base::StateRows::sequences);
  compare("policy", &base::StateRows::policies);
  compare("rule", &base::StateRows::rules);
  return text;
}

void StateChecker::look_at_all(base::NodeId node, const locks::LockTable& table) {
  const base::StateRows rows = table.rows();
  compare_digest(node, rows);
  check_digest(rows);
  model_.check_whole(node, rows);
  check_pages(node, table, rows);
  check_answers(node, rows);
  check_hold_counts(node, table, rows);
  for (const base::LockRow& lock : rows.locks) {
    check_conflicts(node, table, table.describe(lock.name));
  }
}

// Clients say which answers came: else those of one that waits for long would pile up behind its
// wait, until it may ask for nothing more. But a client can't acknowledge an answer that it doesn't
// have: the commands that it sent during an outage may all be applied at once.
void StateChecker::check_answers(base::NodeId node, const base::StateRows& rows) {
  constexpr size_t kMost = 100;
  std::unordered_map<uint64_t, size_t> kept;
  for (const base::AnswerRow& answer : rows.answers) {
    const uint64_t client = answer.key.client.value;
    const size_t most = kMost + world_.most_outstanding[client];
    if (++kept[client] <= most) continue;
    return world_.fail(name(node) + " keeps more than " + std::to_string(most) +
                       " answers for client " + std::to_string(client));
  }
}

// What renewals tell of: by it the library notices that an admin took a lock away.
void StateChecker::check_hold_counts(base::NodeId node, const locks::LockTable& table,
                                     const base::StateRows& rows) {
  std::unordered_map<uint64_t, uint32_t> counts;
  for (const base::HoldRow& hold : rows.holds) {
    counts[hold.lease.value] += hold.agent != base::kNoAgent;
  }
  for (const auto& [lease, count] : counts) {
    if (table.holds_of({lease}) == count || table.lease({lease}) == nullptr) continue;
    return world_.fail(name(node) + " counts other holds of lease " + std::to_string(lease) +
                       " than the " + std::to_string(count) + " that somebody has");
  }
}

// As people list them: all of them, each once.
void StateChecker::check_pages(base::NodeId node, const locks::LockTable& table,
                               const base::StateRows& rows) {
  constexpr size_t kPage = 3;
  std::vector<std::string> locks, keys;
  for (;;) {
    const auto page = table.lock_names("", locks.empty() ? "" : locks.back(), kPage);
    locks.insert(locks.end(), page.begin(), page.end());
    if (page.size() < kPage || locks.size() > rows.locks.size()) break;
  }
  for (size_t before = SIZE_MAX; keys.size() != before && keys.size() <= rows.keys.size();) {
    before = keys.size();
    table.for_each_key("", keys.empty() ? "" : std::string(keys.back()), [&](const auto& key) {
      keys.push_back(key.key);
      return keys.size() < before + kPage;
    });
  }
  const bool is_same = std::ranges::equal(locks, rows.locks, {}, {}, &base::LockRow::name) &&
                       std::ranges::equal(keys, rows.keys, {}, {}, &base::KeyRow::key);
  if (!is_same) world_.fail(name(node) + " lists other locks or keys in pages than it has");
}

// By the chosen commands.
uint64_t StateChecker::digest_at(base::Slot slot) {
  const auto known = digests_.find(slot);
  if (known != digests_.end()) return known->second;
  lead_to(slot);
  return digests_[slot] = reference_.digest();
}

void StateChecker::lead_to(base::Slot slot) {
  if (reference_.meta().applied > slot) reset_reference();
  locks::Applied ignored;
  while (reference_.meta().applied < slot) {
    const base::Entry& entry = model_.chosen(reference_.meta().applied.next());
    std::string why;
    std::optional<locks::Batch> batch;
    if (entry.kind != base::EntryKind::kNoOp) batch = locks::decode_batch(*entry.value, why);
    const bool reconfigures = entry.kind == base::EntryKind::kReconfigure;
    const bool counts = batch && (reconfigures ? locks::as_reconfigure(*batch) != nullptr
                                               : !locks::has_reconfigure(*batch));
    ignored.clear();
    reference_.apply(entry.slot, counts ? &*batch : nullptr, ignored);
  }
}

void StateChecker::reset_reference() {
  reference_ = locks::LockTable();
  if (!first_.meta.applied) return;
  if (const auto bad = reference_.restore(first_)) world_.fail("a cell can't begin: " + *bad);
}

void StateChecker::on_recovered(base::NodeId node, const base::StateRows& rows) {
  const base::Slot slot = rows.meta.applied;
  if (!slot) return;
  if (!model_.knows(slot)) {
    world_.fail(name(node) + " recovers a state of slot " + std::to_string(slot.value) +
                ", where nothing is chosen");
    return;
  }
  if (compare_meta(node, rows.meta)) model_.check_whole(node, rows);
  if (world_.failed() || digest_at(slot) == locks::digest_of(rows)) return;
  world_.fail(name(node) + " recovers another state of slot " + std::to_string(slot.value) +
              " than it was" + differences(rows));
}

}  // namespace holdfast::sim

// The state as rows, and back: what changed, everything in canonical order, and restoring it.
#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>
#include <utility>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/digest.h"
#include "lockcore/locks/lock_table.h"
#include "lockcore/locks/lock_table_state.h"

namespace holdfast::locks {

base::StateWrite LockTable::take_changes() {
  State& state = *state_;
  base::StateWrite out;
  out.meta = state.meta;
  state.leases.take_changes(out.leases);
  state.claims.take_changes(out);
  state.clients.take_changes(out);
  if (std::exchange(state.config_changed, false)) out.config = state.config;
  state.keys.take_changes(out);
  state.policies.take_changes(out.policies);
  state.rules.take_changes(out.rules);
  out.events = state.events.take();
  state.taken = state.meta.applied;
  return out;
}

void LockTable::changes_recorded() {
  state_->events.recorded();
}

unsigned LockTable::unrecorded_percent() const {
  return state_->events.unrecorded_percent();
}

base::Revision LockTable::events_floor() const {
  return state_->events.floor();
}

void LockTable::visit_events(base::Revision after,
                             const std::function<bool(const base::EventRow&)>& visit) const {
  state_->events.visit_above(after, visit);
}

const EventCounts& LockTable::event_counts() const {
  return state_->events.counts();
}

// The state changes with a slot, and in no other way.
bool LockTable::has_changes() const {
  return state_->taken != state_->meta.applied;
}

base::StateRows LockTable::rows() const {
  return state_->rows();
}

uint64_t LockTable::digest() const {
  return digest_of(state_->rows());
}

std::optional<std::string> LockTable::restore(base::StateRows rows) {
  auto restored = std::make_unique<State>();
  restored->limits = state_->limits;
  if (auto problem = restored->load(std::move(rows))) return problem;
  if (auto problem = restored->contradiction()) return problem;
  state_ = std::move(restored);
  return std::nullopt;
}

// -- canonical order ------------------------------------------------------------------------------

namespace {

// Sorts places, not rows: std::sort is compiled once, and each row moves once.
std::vector<size_t> sorted_places(size_t count, const std::function<bool(size_t, size_t)>& less) {
  std::vector<size_t> places(count);
  std::iota(places.begin(), places.end(), 0);
  std::sort(places.begin(), places.end(), [&less](size_t a, size_t b) { return less(a, b); });
  return places;
}

template <class Row, class Key>
void sort_by(std::vector<Row>& rows, Key Row::*key) {
  if (std::ranges::is_sorted(rows, {}, key)) return;  // as those of state.db are
  const auto less = [&](size_t a, size_t b) { return rows[a].*key < rows[b].*key; };
  std::vector<Row> sorted;
  sorted.reserve(rows.size());
  for (const size_t place : sorted_places(rows.size(), less)) {
    sorted.push_back(std::move(rows[place]));
  }
  rows.swap(sorted);
}

void sort_rows(base::StateRows& rows) {
  sort_by(rows.leases, &base::LeaseRow::id);
  sort_by(rows.locks, &base::LockRow::name);
  sort_by(rows.holds, &base::HoldRow::token);
  sort_by(rows.waiters, &base::WaiterRow::queued);
  sort_by(rows.clients, &base::ClientRow::id);
  sort_by(rows.answers, &base::AnswerRow::key);
  sort_by(rows.keys, &base::KeyRow::key);
  sort_by(rows.sequences, &base::SequenceRow::prefix);
  sort_by(rows.policies, &base::PolicyRow::key);
  sort_by(rows.forced_holds, &base::ForcedHoldRow::token);
}

}  // namespace

base::StateRows LockTable::State::rows() const {
  base::StateRows out;
  out.meta = meta;
  leases.visit_above({}, [&](const Lease& lease) {
    out.leases.push_back(lease.row);
    return true;
  });
  for (const auto& lock : claims.locks()) out.locks.push_back(lock_row(lock));
  claims.visit_claims([&](const Claim& claim) {
    if (claim.held) {
      out.holds.push_back(hold_row(claim));
    } else {
      out.waiters.push_back(waiter_row(claim));
    }
  });
  clients.visit_clients([&](const Client& client) {
    out.clients.push_back(client.row);
    for (const auto& [number, record] : client.ops) {
      if (record.waiting == nullptr) out.answers.push_back(answer_row(record));
    }
  });
  out.config = config;
  for (const auto& [name, key] : keys.keys()) out.keys.push_back(key_row(key));
  keys.visit_sequences([&](base::SequenceRow row) { out.sequences.push_back(std::move(row)); });
  for (const auto& [key, policy] : policies.policies()) out.policies.push_back(policy.row);
  rules.visit_from({}, [&](const base::RuleRow& rule) {
    out.rules.push_back(rule);
    return true;
  });
  claims.forced().visit_all(
      [&](const base::ForcedHoldRow& row) { out.forced_holds.push_back(row); });
  sort_rows(out);
  return out;
}

// -- restoring ------------------------------------------------------------------------------------

namespace {

// Rows as they were found on a disk: every reference between them is looked at before it is used.
class Loader {
 public:
  Loader(const base::MetaRow& meta, PolicyTable& policies, LeaseTable& leases, ClaimTable& claims,
         KeyTable& keys, ClientTable& clients)
      : meta_(meta),
        policies_(policies),
        leases_(leases),
        claims_(claims),
        keys_(keys),
        clients_(clients) {}

  std::optional<std::string> load(base::StateRows& rows) {
    // First: they count what comes after them, and close the locks under drains.
    for (base::PolicyRow& row : rows.policies) load_policy(std::move(row));
    for (base::ClientRow& row : rows.clients) load_client(std::move(row));
    leases_.reserve(rows.leases.size());
    for (base::LeaseRow& row : rows.leases) load_lease(std::move(row));
    for (const base::LockRow& row : rows.locks) load_lock(row);
    for (base::HoldRow& row : rows.holds) load_hold(row);
    for (base::ForcedHoldRow& row : rows.forced_holds) load_forced_hold(std::move(row));
    for (base::WaiterRow& row : rows.waiters) load_waiter(row, rows.holds);
    for (const base::AnswerRow& row : rows.answers) load_answer(row);
    load_keys(rows.keys);
    keys_.set_sequence_floor(meta_.sequence_floor);
    for (const base::SequenceRow& row : rows.sequences) load_sequence(row);
    return problem_;
  }

 private:
  // The row at hand. It becomes text only if it has a problem.
  struct RowName {
    const char* format = "";  // {0} is the name, {1} the number, {2} the client
    std::string_view name;
    uint64_t number = 0;
    uint64_t client = 0;
  };

  // `problem` is a format for `detail`.
  bool require(bool sound, const char* problem, const auto&... detail) {
    if (!sound) note_problem(problem, fmt::make_format_args(detail...));
    return sound;
  }
  // The first problem is told: those after it may only follow from it.
  void note_problem(const char* problem, fmt::format_args detail) {
    if (problem_) return;
    problem_ =
        fmt::vformat(row_.format, fmt::make_format_args(row_.name, row_.number, row_.client));
    *problem_ += ' ' + fmt::vformat(problem, detail);
  }
  // Revisions of ids and rows: no two alike, none from the future, ascending after sorting.
  bool check_id(base::Revision id, base::Revision& last) {
    const bool sound =
        require(last < id, "is there twice, or has no id") &&
        require(id <= meta_.revision, "is above the state's own revision {}", meta_.revision.value);
    last = id;
    return sound;
  }

  void load_policy(base::PolicyRow row) {
    row_ = {"{0}", base::policy_name(row.key.kind)};
    if (!require(policies_.find(row.key) == nullptr, "\"{}\" is there twice", row.key.name)) return;
    policies_.set(std::move(row));
  }

  // Those of one lease are in the order of their last changes.
  void load_keys(std::vector<base::KeyRow>& rows) {
    std::vector<const base::KeyRow*> by_revision;
    by_revision.reserve(rows.size());
    for (const base::KeyRow& row : rows) by_revision.push_back(&row);
    std::sort(by_revision.begin(), by_revision.end(),
              [](const auto* a, const auto* b) { return a->revision < b->revision; });
    for (const base::KeyRow* row : by_revision) load_key(*row);
  }

  void load_key(const base::KeyRow& row) {
    row_ = {"key \"{0}\"", row.key};
    if (!check_id(row.revision, last_key_)) return;
    require(row.version != 0 && row.create && row.create <= row.revision,
            "has a version, a creation and a change that contradict each other");
    Lease* lease = leases_.find(row.lease);
    if (!require(!row.lease || lease != nullptr, "names lease {}, which isn't there",
                 row.lease.value)) {
      return;
    }
    require(keys_.load(row, lease), "is there twice");
  }

  void load_sequence(const base::SequenceRow& row) {
    row_ = {"the sequence of \"{0}\"", row.prefix};
    require(row.revision <= meta_.revision && row.last <= base::kMaxSequence,
            "is above what there can be");
    require(keys_.load(row), "is there twice, or was used together with another");
  }

  void load_client(base::ClientRow row) {
    row_ = {"client {1}", {}, row.id.value};
    const bool is_sound = row.id.value >= base::kFirstTicket
                              ? require(clients_.find(row.id) == nullptr, "is there twice")
                              : check_id({row.id.value}, last_client_);
    if (!is_sound) return;
    uint64_t above = row.lowest_unanswered;
    for (const auto& [first, last] : row.acked) {
      if (!require(first > above && first <= last, "has ranges that overlap")) return;
      above = last + 1;
    }
    clients_.add(std::move(row));
  }

  void load_lease(base::LeaseRow row) {
    row_ = {"lease {1}", {}, row.id.value};
    if (!check_id({row.id.value}, last_lease_)) return;
    const std::shared_ptr<const base::Owner> owner = row.owner;
    clients_.lease_opened(row.client);
    leases_.add(std::move(row), owner != nullptr ? *owner : nobody_);
  }

  void load_lock(const base::LockRow& row) {
    row_ = {"lock \"{0}\"", row.name};
    if (!require(claims_.find(row.name) == claims_.end(), "is there twice")) return;
    require(row.revision <= meta_.revision, "is above the state's own revision");
    require((row.kind == base::LockKind::kSemaphore) == (row.capacity != 0),
            "has a kind and a capacity that contradict each other");
    const LockRef lock = claims_.find_or_add(row.name);
    lock->second.kind = row.kind;
    lock->second.capacity = row.capacity;
    lock->second.capacity_set = row.capacity_set;
    require(row.delay_blocks <= kAllModes, "has a delay for modes that there aren't");
    if (row.delay_until_ms != 0) {
      claims_.set_delay(lock, {row.delay_until_ms, static_cast<ModeSet>(row.delay_blocks),
                               row.delay_permits, row.delay_permit_numbers});
      require(claims_.restore_numbers(lock, row.delay_permit_numbers),
              "has a delay with a permit number twice");
    }
    claims_.set_backlog(lock, row.backlog);
    claims_.change(lock, row.revision);
  }

  template <class Row>
  std::optional<Claim> make_claim(Row& row) {
    if (!require(static_cast<size_t>(row.mode) < kModeCount, "has no known mode")) {
      return std::nullopt;
    }
    Claim claim;
    claim.lease = leases_.find(row.lease);
    claim.lock = claims_.find(row.lock);
    const bool sound =
        require(claim.lease != nullptr, "names lease {}, which isn't there", row.lease.value) &&
        require(claim.lock != claims_.end(), "names lock \"{}\", which isn't there", row.lock);
    if (!sound) return std::nullopt;
    claim.holder = row.holder;
    claim.agent = row.agent;
    claim.mode = row.mode;
    claim.permits = row.permits;
    if (!row.reason.empty() || !row.value.empty() || row.max_hold_ms != 0) {
      claim.words = std::make_unique<Words>(Words{row.reason, row.value, row.max_hold_ms});
    }
    return claim;
  }

  // A new hold, or a wait for one: the only claim of this holder on the lock.
  bool require_alone(const Claim& claim) {
    return require(claims_.find(claim.lock, claim.lease, claim.holder) == nullptr,
                   "is the second claim of its holder on lock \"{}\"",
                   std::string_view(claim.lock->first));
  }

  void load_hold(base::HoldRow& row) {
    row_ = {"hold {1}", {}, row.token.value};
    if (!check_id(row.token, last_hold_)) return;
    auto claim = make_claim(row);
    if (!claim || !require_alone(*claim)) return;
    const Lock& lock = claim->lock->second;
    const bool fits = lock.counts_permits()
                          ? lock.capacity_set || lock.held().permits + row.permits <= lock.capacity
                          : (lock.held().modes.conflicts() & set_of(row.mode)) == 0;
    require(fits, "conflicts with another hold of lock \"{}\"", row.lock);
    load_numbers(*claim, row.permit_numbers);
    claim->id = row.token;
    claim->held = true;
    claim->number = row.number;
    claim->since_wall_ms = row.acquired_wall_ms;
    claim->since_cell_ms = row.acquired_cell_ms;
    claims_.add(std::move(*claim));
  }

  void load_numbers(Claim& hold, const std::vector<uint32_t>& numbers) {
    const bool is_numbered = meta_.has_level_5 && hold.lock->second.counts_permits() &&
                             hold.permits <= base::kMaxNumberedPermits;
    require(numbers.size() == (is_numbered ? hold.permits : 0),
            "has permits and permit numbers that contradict each other");
    if (numbers.empty()) return;
    require(claims_.restore_numbers(hold.lock, numbers),
            "has a permit number that is taken already");
    if (hold.words == nullptr) hold.words = std::make_unique<Words>();
    hold.words->permit_numbers = numbers;
  }

  void load_forced_hold(base::ForcedHoldRow row) {
    row_ = {"forced hold {1}", {}, row.token.value};
    const LockRef lock = claims_.find(row.lock);
    const bool sound =
        check_id(row.token, last_forced_) &&
        require(static_cast<size_t>(row.mode) < kModeCount, "has no known mode") &&
        require(leases_.find_living(row.lease) != nullptr, "names lease {}, which has ended",
                row.lease.value) &&
        require(lock != claims_.end(), "names lock \"{}\", which isn't there", row.lock) &&
        require(claims_.find_hold(lock, row.token) == nullptr, "is still held") &&
        require(claims_.restore_numbers(lock, row.permit_numbers),
                "has a permit number that is taken already");
    if (sound) claims_.add_forced(lock, std::move(row));
  }

  void load_waiter(base::WaiterRow& row, const std::vector<base::HoldRow>& holds) {
    row_ = {"waiter {1}", {}, row.queued.value};
    if (!check_id(row.queued, last_waiter_)) return;
    const bool is_hold = std::ranges::binary_search(holds, row.queued, {}, &base::HoldRow::token);
    if (!require(!is_hold, "has the id of a hold")) return;
    Client* client = clients_.find(row.client);
    if (!require(client != nullptr, "names client {}, which isn't there", row.client.value)) {
      return;
    }
    // Several rows of one operation are one request for several locks.
    Claim*& last = last_of_[{row.client, row.number}];
    if (last == nullptr && !require_new(*client, row.number)) return;
    auto claim = make_claim(row);
    if (!claim) return;
    claim->id = row.queued;
    claim->since_wall_ms = row.since_wall_ms;
    claim->since_cell_ms = row.since_cell_ms;
    if (row.converts) {
      if (last != nullptr || !load_conversion(*claim, row.converts)) return;
    } else if (!require_alone(*claim) || !joins(*claim, last)) {
      return;
    }
    Claim& added = claims_.add(std::move(*claim), last);
    added.op = last != nullptr ? last->op : &clients_.add_waiting(*client, row.number, added);
    last = &added;
  }

  bool joins(const Claim& claim, const Claim* last) {
    return last == nullptr || require(last->lease == claim.lease && !last->converts,
                                      "belongs to a request of another lease, or of another kind");
  }

  bool load_conversion(Claim& claim, base::Token token) {
    Claim* hold = claims_.find_hold(claim.lock, token);
    const bool sound = hold != nullptr && hold->lease == claim.lease && hold->partner == nullptr;
    if (!require(sound, "is to change a hold that isn't there, or changes already")) {
      return false;
    }
    claim.converts = true;
    claim.partner = hold;
    return true;
  }

  void load_answer(const base::AnswerRow& row) {
    row_ = {"the answer to operation {1} of client {2}", {}, row.key.number, row.key.client.value};
    Client* client = clients_.find(row.key.client);
    if (!require(client != nullptr, "has no such client")) return;
    if (!require_new(*client, row.key.number)) return;
    auto answer = decode_answer(row.answer);
    if (!require(answer.has_value(), "can't be read")) return;
    clients_.keep_answer(*client, row.key.number, std::move(*answer));
  }

  bool require_new(const Client& client, uint64_t number) {
    return require(clients_.state(client, number) == OpState::kNew,
                   "belongs to an operation that has another record, or is settled");
  }

  const base::MetaRow& meta_;
  PolicyTable& policies_;
  LeaseTable& leases_;
  ClaimTable& claims_;
  KeyTable& keys_;
  ClientTable& clients_;
  base::Revision last_client_, last_lease_, last_hold_, last_forced_, last_waiter_, last_key_;
  std::map<base::AnswerKey, Claim*> last_of_;  // of an operation that waits, its last claim so far
  RowName row_;
  std::optional<std::string> problem_;
  const base::Owner nobody_;
};

}  // namespace

std::optional<std::string> LockTable::State::load(base::StateRows rows) {
  sort_rows(rows);
  meta = rows.meta;
  config = std::move(rows.config);
  if (config.version != meta.config_version) return "the members are of another configuration";
  events = EventLog(meta.revision);
  policies.count_by_proven_names(meta.rules_enabled);
  for (base::RuleRow& rule : rows.rules) rules.set(std::move(rule));
  if (auto problem = Loader(meta, policies, leases, claims, keys, clients).load(rows)) {
    return problem;
  }
  for (LockRef lock = claims.lower_bound(""); meta.rules_enabled && lock != claims.end(); ++lock) {
    for (Claim* hold = lock->second.holders.front(); hold != nullptr;
         hold = ClaimsOfLock::next(hold)) {
      mark_forbidden(*hold);
    }
  }
  if (meta.rules_enabled) keys.visit_leased("", [this](Key& key) { mark_forbidden(key); });
  taken = meta.applied;
  rules.mark_recorded();
  leases.mark_recorded();
  claims.mark_recorded();
  clients.mark_recorded();
  keys.mark_recorded();
  policies.mark_recorded();
  return std::nullopt;
}

}  // namespace holdfast::locks

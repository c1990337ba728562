#include "tests/sim/checkers/model_checker.h"

#include <algorithm>
#include <charconv>
#include <span>

#include "tests/sim/checkers/fingerprint.h"
#include "tests/sim/command_text.h"
#include "tests/sim/real_store.h"

namespace holdfast::sim {
namespace {

constexpr size_t kCommandsTold = 5;   // that led to a wrong state
constexpr size_t kSlotsKept = 5'000;  // nodes that lag further are compared by digest alone

// Sums of these stand for the claims on a lock, and on all of them.
uint64_t fingerprint_of(uint64_t lock, base::LeaseId lease, base::HolderId holder,
                        base::Token token, base::Mode mode, uint64_t permits,
                        std::string_view value = {}, const std::vector<uint32_t>& numbers = {}) {
  Fingerprint print;
  print << lock << lease << holder << token << static_cast<uint64_t>(mode) << permits;
  if (!value.empty()) print << value;
  for (const uint64_t number : numbers) print << number;
  return print.value();
}

uint64_t fingerprint_of(std::string_view name) {
  Fingerprint print;
  print << name;
  return print.value();
}

uint64_t fingerprint_of(const base::KeyRow& key) {
  Fingerprint print;
  print << key.key << key.value << key.create << key.revision << key.version << key.lease;
  return print.value();
}

uint64_t fingerprint_of(const locks::LockInfo& lock) {
  const uint64_t name = fingerprint_of(std::string_view(lock.name));
  uint64_t sum = 0;
  for (const locks::HolderInfo& hold : lock.holders) {
    sum += fingerprint_of(name, hold.lease, hold.holder, hold.token, hold.mode, hold.permits,
                          hold.value, hold.permit_numbers);
  }
  for (const locks::WaiterInfo& waiter : lock.waiters) {
    sum += fingerprint_of(name, waiter.lease, waiter.holder, {}, waiter.mode, waiter.permits);
  }
  return sum;
}

uint64_t fingerprint_of(const base::LeaseRow& lease) {
  Fingerprint print;
  print << lease.id << lease.client << lease.ttl_ms << lease.lock_delay_ms << lease.left_ms
        << lease.adopted << uint64_t{lease.drop_on_disconnect} << uint64_t{lease.ended}
        << lease.losses << lease.caller << lease.ttl_number << lease.min_hold_ms
        << lease.kept_until_ms << lease.owner->proven.name;
  return print.value();
}

uint64_t delay_fingerprint(const base::LockRow& lock) {
  Fingerprint print;
  print << std::string_view(lock.name) << lock.delay_until_ms << lock.delay_permits;
  for (const uint64_t number : lock.delay_permit_numbers) print << number;
  return print.value();
}

uint64_t fingerprint_of(const std::vector<base::ForcedHoldRow>& holds) {
  uint64_t sum = 0;
  for (const base::ForcedHoldRow& hold : holds) {
    sum += fingerprint_of(std::string_view(locks::SimpleModel::forced_text(hold)));
  }
  return sum;
}

uint64_t leases_fingerprint(const base::StateRows& rows) {
  uint64_t sum = fingerprint_of(rows.forced_holds);
  for (const base::LeaseRow& lease : rows.leases) sum += fingerprint_of(lease);
  for (const base::LockRow& lock : rows.locks) {
    if (lock.delay_until_ms == 0) continue;
    sum += delay_fingerprint(lock);
  }
  return sum;
}

uint64_t claims_fingerprint(const base::StateRows& rows) {
  uint64_t sum = 0;
  for (const base::HoldRow& hold : rows.holds) {
    sum += fingerprint_of(fingerprint_of(std::string_view(hold.lock)), hold.lease, hold.holder,
                          hold.token, hold.mode, hold.permits, hold.value, hold.permit_numbers);
  }
  for (const base::WaiterRow& waiter : rows.waiters) {
    sum += fingerprint_of(fingerprint_of(std::string_view(waiter.lock)), waiter.lease,
                          waiter.holder, {}, waiter.mode, waiter.permits);
  }
  return sum;
}

// "7#3 token 12" is the outcome "token 12" of client 7's number 3.
std::pair<base::AnswerKey, std::string> parse(const std::string& reply) {
  base::AnswerKey key;
  const char* const end = reply.data() + reply.size();
  const auto client = std::from_chars(reply.data(), end, key.client.value);
  const auto number = std::from_chars(client.ptr + 1, end, key.number);
  return {key, std::string(number.ptr + 1, end)};
}

// "token 12/0/2 13" is "token 12 13" without its permit numbers.
std::string without_numbers(std::string outcome) {
  if (!outcome.starts_with("token ")) return outcome;
  for (size_t at = outcome.find('/'); at != std::string::npos; at = outcome.find('/', at)) {
    outcome.erase(at, outcome.find(' ', at) - at);
  }
  return outcome;
}

// What a node answers for reasons of its own, without the log.
bool is_outside_the_log(const locks::Answer& answer) {
  const auto* error = std::get_if<base::Error>(&answer);
  if (error == nullptr || is_over_quota(*error)) return false;
  switch (error->code) {
    case base::ErrorCode::kNotLeader:
    case base::ErrorCode::kUnavailable:
    case base::ErrorCode::kResourceExhausted:
    case base::ErrorCode::kUnsupported:
    case base::ErrorCode::kUnauthenticated:
    case base::ErrorCode::kUnknownClient: return true;
    default: return false;
  }
}

using Told = locks::SimpleModel::Event;

// The model doesn't know by which lock a cycle begins.
bool is_same(const Told& told, Told known) {
  if (known.type == base::EventType::kDeadlock || known.name == locks::ModelText::kAnyName)
    known.name = told.name;
  return told == known;
}

std::string text_of(const Told& event) {
  return "revision " + std::to_string(event.revision) + ": " + base::event_type_name(event.type) +
         " " + event.name + ", lease " + std::to_string(event.lease) + ", token " +
         std::to_string(event.token) + locks::ModelText::numbers_text(event.permit_numbers) +
         (event.value.empty() ? "" : ", value " + event.value) +
         (event.writer.empty() ? "" : ", by " + event.writer);
}

// What only the first has, one line each.
std::string without(const std::vector<std::string>& lines, const std::vector<std::string>& others,
                    const char* what) {
  std::vector<std::string> left;
  std::ranges::set_difference(lines, others, std::back_inserter(left));
  std::string text;
  for (const std::string& line : left) text += "\n  " + std::string(what) + line;
  return text;
}

}  // namespace

bool is_over_quota(const base::Error& error) {
  return error.code == base::ErrorCode::kResourceExhausted && !error.detail.empty() &&
         error.detail.front().second.starts_with("quota");
}

void ModelChecker::begin_with(locks::SimpleModel model, base::Slot applied) {
  model_ = first_ = std::move(model);
  chosen_.resize(applied.value);
  note();
}

// -- what is chosen -------------------------------------------------------------------------------

void ModelChecker::on_chosen(const base::Entry& entry) {
  chosen_.push_back(entry);
  if (entry.kind == base::EntryKind::kNoOp || carry_out(entry.slot, *entry.value)) {
    note();
  }
}

bool ModelChecker::carry_out(base::Slot slot, const std::string& value) {
  std::string why;
  const auto batch = locks::decode_batch(value, why);
  if (!batch) {
    world_.fail("slot " + std::to_string(slot.value) + " has no readable batch: " + why);
    return false;
  }
  check_cell_time(batch->cell_time_ms);
  model_.replies.clear();
  model_.events.clear();
  model_.begin(*batch, base::limits.ends_per_batch);
  for (const locks::Command& command : batch->commands) {
    const size_t events_before = model_.events.size();
    model_.apply(batch->cell_time_ms, command);
    restore_wait_.on_command(
        command,
        std::ranges::any_of(std::span(model_.events).subspan(events_before), [](const auto& event) {
          return event.type == base::EventType::kPolicy;
        }));
    const std::optional<locks::Command> named = model_.with_lease_named(command);
    if (world_.tracing()) {
      world_.trace("slot " + std::to_string(slot.value) + ": " + text_of(named.value_or(command)));
    }
    if (listener_ != nullptr) listener_->on_command(named ? *named : command);
    // What is cancelled before it comes has an outcome, and is told it when it comes.
    if (const auto* cancel = std::get_if<locks::CancelWait>(&command.body)) {
      const base::AnswerKey target{command.op.client, cancel->target};
      const std::string outcome = model_.told_again(target.client, target.number);
      if (!outcome.empty()) note_outcome(target, outcome);
      if (outcome.starts_with("lease ")) {
        cancelled_leases_.insert(base::LeaseId{std::stoull(outcome.substr(outcome.find(' ')))});
      }
    }
  }
  for (const std::string& reply : model_.replies) {
    auto [key, outcome] = parse(reply);
    if (world_.tracing()) world_.trace("  " + reply);
    note_grant(without_numbers(outcome));
    if (listener_ != nullptr) listener_->on_outcome(key, without_numbers(outcome));
    note_outcome(key, std::move(outcome));
  }
  for (const auto& event : model_.events) restore_wait_.on_event(event);
  std::ranges::move(model_.events, std::back_inserter(history_));
  history_ms_.resize(history_.size(), batch->cell_time_ms);
  return true;
}

void ModelChecker::note_outcome(const base::AnswerKey& key, std::string outcome) {
  std::vector<std::string>& known = outcomes_[key];
  if (std::ranges::find(known, outcome) == known.end()) known.push_back(std::move(outcome));
}

void ModelChecker::note() {
  AtSlot now;
  now.revision = model_.revision();
  for (const auto& [name, key] : model_.keys()) now.keys += fingerprint_of(key);
  for (const auto& [id, lease] : model_.leases()) now.leases += fingerprint_of(lease);
  model_.visit_delays([&now](const base::LockRow& lock) { now.leases += delay_fingerprint(lock); });
  now.leases += fingerprint_of(model_.forced_holds());
  now.keys_changed = !slots_.empty() && slots_.back().keys != now.keys;
  note_claims(now);
  slots_.push_back(std::move(now));
  if (slots_.size() > kSlotsKept) slots_.pop_front();
}

// What changed is found by comparing: whatever the model did to come to it.
void ModelChecker::note_claims(AtSlot& now) {
  next_claims_.clear();
  model_.visit_claims([&](const locks::SimpleModel::ClaimView& claim) {
    const uint64_t lock = fingerprint_of(std::string_view(claim.lock));
    const uint64_t print =
        fingerprint_of(lock, {claim.lease}, {claim.holder}, {claim.token}, claim.mode,
                       claim.permits, claim.value, claim.permit_numbers);
    now.claims += print;
    const auto place = std::ranges::lower_bound(next_claims_, lock, {}, &LockClaims::lock);
    if (place != next_claims_.end() && place->lock == lock) {
      place->claims += print;
    } else {
      next_claims_.insert(place, {lock, print, &claim.lock});
    }
  });
  auto before = claims_.begin();
  const auto note_gone = [&](uint64_t below) {
    for (; before != claims_.end() && before->lock < below; ++before) {
      now.changed.push_back({*before->name, 0});
    }
  };
  for (LockClaims& each : next_claims_) {
    note_gone(each.lock);
    const bool was_there = before != claims_.end() && before->lock == each.lock;
    each.name = was_there ? before->name : &names_.try_emplace(each.lock, *each.name).first->second;
    if (!was_there || before->claims != each.claims) {
      now.changed.push_back({*each.name, each.claims});
    }
    if (was_there) ++before;
  }
  note_gone(UINT64_MAX);
  claims_.swap(next_claims_);
}

void ModelChecker::note_grant(const std::string& outcome) {
  constexpr std::string_view kGranted = "token ";
  if (!outcome.starts_with(kGranted)) return;
  const char* const end = outcome.data() + outcome.size();
  for (const char* at = outcome.data() + kGranted.size(); at < end; ++at) {
    base::Token token;
    at = std::from_chars(at, end, token.value).ptr;
    fence_.on_granted(token);
  }
}

locks::SimpleModel ModelChecker::model_after(base::Slot slot,
                                             const std::vector<base::Entry>& more) const {
  locks::SimpleModel model = first_;
  const auto carry_out = [&model](const base::Entry& entry) {
    if (entry.kind == base::EntryKind::kNoOp) return;
    std::string why;
    const auto batch = locks::decode_batch(*entry.value, why);
    model.begin(*batch, base::limits.ends_per_batch);
    for (const locks::Command& command : batch->commands) model.apply(batch->cell_time_ms, command);
  };
  std::for_each_n(chosen_.begin(), slot.value, carry_out);
  std::ranges::for_each(more, carry_out);
  return model;
}

// Clocks run within 1 % of true time, and a leader's goes on from what was applied (L1).
void ModelChecker::check_cell_time(uint64_t cell_time_ms) {
  const int64_t true_ms = world_.now() / 1'000'000;
  const auto cell_ms = static_cast<int64_t>(cell_time_ms);
  if (first_cell_ms_ < 0) {
    first_cell_ms_ = cell_ms;
    first_true_ms_ = true_ms;
  }
  const int64_t most = first_cell_ms_ + (true_ms - first_true_ms_) * 101 / 100 + 1'000;
  if (cell_ms > most && !wild_clocks_) {
    world_.fail("cell time is " + std::to_string(cell_ms) + " ms where it can be " +
                std::to_string(most) + " at most");
  }
}

void ModelChecker::on_told(base::NodeId node, const base::AnswerKey& key, const base::Principal& by,
                           base::Revision seen, const locks::Answer& answer) {
  if (!key.client) return;
  const auto* error = std::get_if<base::Error>(&answer);
  const bool is_unknown = error != nullptr && error->code == base::ErrorCode::kUnknownClient;
  const bool is_denied = error != nullptr && error->code == base::ErrorCode::kPermissionDenied;
  // A7: a leader turns strangers and banned callers away without the log. It goes by the rules that
  // it has applied, and the model may know newer ones.
  if ((is_unknown || is_denied) && model_.rights_changed_at() > seen.value) return;
  if (is_denied && model_.rules().is_banned(by)) return;
  if (is_unknown && model_.is_unknown_to(key.client, by)) return;
  const std::string text = locks::SimpleModel::text_of(answer);
  const auto known = outcomes_.find(key);
  const bool is_known =
      known != outcomes_.end() && std::ranges::find(known->second, text) != known->second.end();
  if (is_known) return;
  if (is_unknown) {
    world_.fail(name(node) + " told client " + std::to_string(key.client.value) +
                " that nobody knows it; by the chosen commands it is registered");
  }
  if (is_outside_the_log(answer)) return;
  // Copies are answered from the record.
  if (model_.told_again(key.client, key.number) == text) return;
  std::string expected;
  if (known != outcomes_.end()) {
    for (const std::string& outcome : known->second) {
      expected += (expected.empty() ? "" : " or ") + outcome;
    }
  }
  world_.fail(name(node) + " told client " + std::to_string(key.client.value) + " '" + text +
              "' for its operation " + std::to_string(key.number) +
              "; by the chosen commands it is '" + (expected.empty() ? "pending" : expected) + "'" +
              (error != nullptr ? " (" + error->message + ")" : ""));
}

// -- what nodes hold ------------------------------------------------------------------------------

const ModelChecker::AtSlot* ModelChecker::at(base::Slot slot) const {
  const size_t forgotten = chosen_.size() - slots_.size();
  if (slot.value <= forgotten || slot.value > chosen_.size()) return nullptr;
  return &slots_[slot.value - forgotten - 1];
}

const std::vector<const ModelChecker::Changed*>& ModelChecker::changed_between(base::Slot before,
                                                                               base::Slot slot) {
  found_.clear();
  for (; slot > before; slot = {slot.value - 1}) {
    const AtSlot* now = at(slot);
    if (now == nullptr) return found_;
    for (const Changed& changed : now->changed) {
      const bool is_older = std::ranges::any_of(
          found_, [&](const Changed* newer) { return newer->lock == changed.lock; });
      if (!is_older) found_.push_back(&changed);
    }
  }
  return found_;
}

void ModelChecker::check_lock(base::NodeId node, const locks::LockTable& table,
                              const locks::LockInfo& lock, const Changed& changed) {
  if (fingerprint_of(lock) != changed.claims) fail(node, table.rows());
}

void ModelChecker::check_rest(base::NodeId node, base::Slot before, const locks::LockTable& table) {
  base::Slot slot = table.meta().applied;
  const AtSlot* now = at(slot);
  if (now == nullptr) return;
  if (table.meta().revision.value != now->revision) return fail(node, table.rows());
  bool keys_changed = false;
  for (; slot > before && !keys_changed; slot = {slot.value - 1}) {
    const AtSlot* each = at(slot);
    keys_changed = each != nullptr && each->keys_changed;
  }
  if (!keys_changed) return;
  uint64_t keys = 0;
  table.for_each_key("", "", [&keys](const base::KeyRow& key) {
    keys += fingerprint_of(key);
    return true;
  });
  if (keys != now->keys) fail(node, table.rows());
}

void ModelChecker::check_events(base::NodeId node, const locks::LockTable& table) {
  // Those of a snapshot are in its file.
  told_of_ = events_told(node, table, std::max(told_of_, table.events_floor()));
}

void ModelChecker::check_all_events(base::NodeId node, const locks::LockTable& table) const {
  events_told(node, table, std::max(table.events_floor(), base::Revision{first_.revision()}));
}

base::Revision ModelChecker::events_told(base::NodeId node, const locks::LockTable& table,
                                         base::Revision after) const {
  base::Revision last = after;
  auto next = std::ranges::upper_bound(history_, after.value, {}, &Told::revision);
  const auto is_due = [&] {
    return next != history_.end() && next->revision <= table.meta().revision.value;
  };
  const auto fail = [&](const std::string& told) {
    world_.fail("the history of node " + std::to_string(node.value) +
                " isn't what the chosen commands make\n  it has:         " + told +
                "\n  it should have: " + (is_due() ? text_of(*next) : "nothing"));
  };
  table.visit_events(after, [&](const base::EventRow& event) {
    const Told told = locks::ModelText::event_of(event);
    if (next == history_.end() || !is_same(told, *next)) {
      fail(text_of(told));
      return false;
    }
    last = event.revision;
    ++next;
    return true;
  });
  if (is_due() && !world_.failed()) fail("nothing of it");
  return last;
}

void ModelChecker::check_history(base::NodeId node, const store::EventsPage& history,
                                 uint64_t cell_ms) {
  const uint64_t begin = std::max(first_.revision(), history.pruned_through.value);
  auto known = std::ranges::upper_bound(history_, begin, {}, &Told::revision);
  if (known != history_.begin()) {
    const uint64_t gone_ms = history_ms_[static_cast<size_t>(known - history_.begin()) - 1];
    check_pruning(node, history, cell_ms - std::min(gone_ms, cell_ms));
  }
  const auto end = std::ranges::upper_bound(history_, history.upto.value, {}, &Told::revision);
  for (const base::EventRow& event : history.events) {
    if (event.revision.value <= first_.revision()) continue;
    const Told told = locks::ModelText::event_of(event);
    if (known == end || !is_same(told, *known)) {
      const std::string should = known == end ? "nothing" : text_of(*known);
      world_.fail("the record of " + name(node) + " tells of\n  " + text_of(told) +
                  "\n  where it should tell of\n  " + should);
      return;
    }
    ++known;
  }
  if (known != end) world_.fail("the record of " + name(node) + " leaves out " + text_of(*known));
}

void ModelChecker::check_pruning(base::NodeId node, const store::EventsPage& history,
                                 uint64_t newest_gone_age_ms) {
  constexpr uint64_t kMostOfOne = 1'000;  // bytes
  uint64_t bytes = 0;
  for (const base::EventRow& event : history.events) {
    bytes += event.name.size() + event.note.size() + event.value.size();
  }
  if (newest_gone_age_ms > kHistory.age_ms || history.events.size() >= kHistory.events ||
      bytes + kMostOfOne > kHistory.bytes) {
    return;
  }
  world_.fail("the record of " + name(node) + " has only " + std::to_string(history.events.size()) +
              " events, and has forgotten one that is " + std::to_string(newest_gone_age_ms) +
              " ms old");
}

void ModelChecker::check_whole(base::NodeId node, const base::StateRows& rows) {
  const AtSlot* now = at(rows.meta.applied);
  if (now == nullptr) return;
  uint64_t keys = 0;
  for (const base::KeyRow& key : rows.keys) keys += fingerprint_of(key);
  const bool is_same = rows.meta.revision.value == now->revision && keys == now->keys &&
                       claims_fingerprint(rows) == now->claims &&
                       leases_fingerprint(rows) == now->leases;
  if (!is_same) fail(node, rows);
}

// What it should be is found by carrying out all of it once more.
void ModelChecker::fail(base::NodeId node, const base::StateRows& rows) {
  const base::Slot slot = rows.meta.applied;
  locks::SimpleModel model = first_;
  std::deque<std::string> commands;
  for (const base::Entry& entry : chosen_) {
    if (entry.slot > slot || entry.kind == base::EntryKind::kNoOp) continue;
    std::string why;
    const auto batch = locks::decode_batch(*entry.value, why);
    model.begin(*batch, base::limits.ends_per_batch);
    for (const locks::Command& command : batch->commands) {
      model.apply(batch->cell_time_ms, command);
      commands.push_back("\n  slot " + std::to_string(entry.slot.value) + ": " + text_of(command));
      if (commands.size() > kCommandsTold) commands.pop_front();
    }
  }
  const auto has = locks::SimpleModel::lines_of(rows);
  const auto should = locks::SimpleModel::lines_of(model.rows());
  std::string text = name(node) + " has another state after slot " + std::to_string(slot.value) +
                     " than the chosen commands make" + without(has, should, "it has:         ") +
                     without(should, has, "it should have: ") + "\n  the last commands:";
  for (const std::string& command : commands) text += command;
  world_.fail(text);
}

}  // namespace holdfast::sim

#include "tests/sim/disk.h"

#include <algorithm>

#include "lockcore/base/assert.h"
#include "lockcore/base/checksum.h"
#include "lockcore/store/data_dir.h"

namespace holdfast::sim {
namespace {

template <class Map, class Row, class Key, class KeyOf>
void apply_changes(Map& table, const base::Changes<Row, Key>& changes, KeyOf key_of) {
  for (const Key& key : changes.erase) table.erase(key);
  for (const Row& row : changes.put) table[key_of(row)] = row;
}

template <class Map, class Row>
void copy_rows(const Map& table, std::vector<Row>& rows) {
  for (const auto& [key, row] : table) rows.push_back(row);
}

constexpr uint64_t kAcceptedStep = 256;      // as log.db's
constexpr uint64_t kTwinsAcceptedStep = 20;  // less, so that gaps are filled sooner

constexpr const char* kFirstStateFile = "state.db";

// The bytes of a snapshot are nothing but a function of its id.
std::string snapshot_bytes(base::SnapshotId id, uint64_t from, uint64_t to) {
  std::string bytes;
  for (uint64_t at = from; at < to; ++at) {
    bytes += static_cast<char>(base::Random(id + at / 8).next() >> (at % 8 * 8));
  }
  return bytes;
}

bool is_same(const std::vector<base::Entry>& a, const std::vector<base::Entry>& b) {
  return std::ranges::equal(a, b, [](const base::Entry& x, const base::Entry& y) {
    return x.slot == y.slot && x.ballot == y.ballot && x.kind == y.kind && *x.value == *y.value;
  });
}

// All of it, for an empty database.
base::StateWrite as_write(const base::StateRows& rows) {
  base::StateWrite write;
  write.meta = rows.meta;
  write.leases.put = rows.leases;
  write.locks.put = rows.locks;
  write.holds.put = rows.holds;
  write.waiters.put = rows.waiters;
  write.clients.put = rows.clients;
  write.answers.put = rows.answers;
  write.keys.put = rows.keys;
  write.sequences.put = rows.sequences;
  write.policies.put = rows.policies;
  write.rules.put = rows.rules;
  write.forced_holds.put = rows.forced_holds;
  write.config = rows.config;
  return write;
}

uint64_t size_of(const StateImage& image) {
  const size_t rows = image.leases.size() + image.locks.size() + image.holds.size() +
                      image.waiters.size() + image.clients.size() + image.answers.size();
  return 500 + 50 * rows;
}

}  // namespace

Disk::Disk(base::NodeId self, base::Incarnation incarnation, std::shared_ptr<SnapshotImages> images,
           std::shared_ptr<RealStore> store, OnDurable on_durable, OnMended on_mended)
    : store_(std::move(store)),
      on_durable_(std::move(on_durable)),
      on_mended_(std::move(on_mended)),
      images_(std::move(images)) {
  states_[kFirstStateFile];
  log_.self = self;
  log_.incarnation = incarnation;
}

void Disk::apply(const base::LogWrite& write) {
  if (write.promised) log_.promised = *write.promised;
  if (write.config) {
    log_.config = *write.config;
    log_.config.removed.clear();  // who was a member once only state.db knows
  }
  if (write.founding) log_.founding = *write.founding;
  if (write.disk_lost) log_.disk_lost = *write.disk_lost;
  for (const base::PeerMark& mark : write.peers) {
    std::erase_if(log_.peers, [&](const base::PeerMark& old) { return old.node == mark.node; });
    log_.peers.push_back(mark);
  }
  const uint64_t step = store_ ? kAcceptedStep : kTwinsAcceptedStep;
  for (const base::Entry& entry : write.entries) {
    on_durable_(entry);
    if (entry.slot < log_.first_retained) continue;
    const bool is_lost = entry.slot <= lost_through_ && doubted_.contains(lost_through_);
    entries_.insert_or_assign(entries_.end(), entry.slot, entry);  // most come in their order
    damaged_.erase(entry.slot);
    if (doubted_.erase(entry.slot) != 0 || is_lost) on_mended_(entry);
    if (entry.slot > accepted_limit_) accepted_limit_ = {entry.slot.value + step - 1};
  }
  if (write.first_retained) trim_below(*write.first_retained);
  if (!write.state_file) return;
  state_file_ = *write.state_file;
  // S4: the write that names it deletes the rows at or below its slot.
  HF_ASSERT(entries_.empty() || entries_.begin()->first > state().meta.applied);
}

void Disk::trim_below(base::Slot first) {
  log_.first_retained = first;
  entries_.erase(entries_.begin(), entries_.lower_bound(first));
  for (std::set<base::Slot>* slots : {&damaged_, &doubted_}) {
    slots->erase(slots->begin(), slots->lower_bound(first));
  }
}

void StateImage::apply(const base::StateWrite& write) {
  meta = write.meta;
  apply_changes(leases, write.leases, [](const base::LeaseRow& r) { return r.id; });
  apply_changes(locks, write.locks, [](const base::LockRow& r) { return r.name; });
  apply_changes(holds, write.holds, [](const base::HoldRow& r) { return r.token; });
  apply_changes(waiters, write.waiters, [](const base::WaiterRow& r) { return r.queued; });
  apply_changes(clients, write.clients, [](const base::ClientRow& r) { return r.id; });
  apply_changes(answers, write.answers, [](const base::AnswerRow& r) { return r.key; });
  apply_changes(keys, write.keys, [](const base::KeyRow& r) { return r.key; });
  apply_changes(sequences, write.sequences, [](const base::SequenceRow& r) { return r.prefix; });
  apply_changes(policies, write.policies, [](const base::PolicyRow& r) { return r.key; });
  apply_changes(rules, write.rules, [](const base::RuleRow& r) { return r.key; });
  apply_changes(forced_holds, write.forced_holds,
                [](const base::ForcedHoldRow& r) { return r.token; });
  if (write.config) config = *write.config;
}

base::StateRows StateImage::rows() const {
  base::StateRows out;
  out.meta = meta;
  copy_rows(leases, out.leases);
  copy_rows(locks, out.locks);
  copy_rows(holds, out.holds);
  copy_rows(waiters, out.waiters);
  copy_rows(clients, out.clients);
  copy_rows(answers, out.answers);
  copy_rows(keys, out.keys);
  copy_rows(sequences, out.sequences);
  copy_rows(policies, out.policies);
  copy_rows(rules, out.rules);
  copy_rows(forced_holds, out.forced_holds);
  out.config = config;
  return out;
}

base::WriteId Disk::complete_log(size_t writes) {
  HF_ASSERT(writes > 0 && writes <= pending_log_.size());
  const auto end = pending_log_.begin() + static_cast<ptrdiff_t>(writes);
  const std::vector<base::LogWrite> group(std::move_iterator(pending_log_.begin()),
                                          std::move_iterator(end));
  pending_log_.erase(pending_log_.begin(), end);
  if (store_) store_->write(group);
  for (const base::LogWrite& write : group) apply(write);
  return group.back().id;
}

base::Slot Disk::complete_state() {
  HF_ASSERT(!pending_state_.empty());
  if (store_) store_->write(pending_state_.front());
  states_.at(open_state_).apply(pending_state_.front());
  const base::Slot slot = pending_state_.front().meta.applied;
  pending_state_.pop_front();
  return slot;
}

bool Disk::holds(base::Slot slot, const base::Ballot& ballot) const {
  if (slot < log_.first_retained) return true;  // its effect is in the state: see contradiction()
  const auto row = entries_.find(slot);
  // What flipped while the process ran is in its memory, whole.
  return row != entries_.end() && row->second.ballot >= ballot && !doubted_.contains(slot);
}

std::vector<base::Entry> Disk::read_log(base::Slot from, base::Slot to, size_t max_bytes) const {
  std::vector<base::Entry> entries;
  size_t bytes = 0;
  for (auto it = entries_.lower_bound(from); it != entries_.end() && it->first <= to; ++it) {
    if (bytes >= max_bytes || damaged_.contains(it->first)) break;
    bytes += it->second.bytes();
    entries.push_back(it->second);
  }
  if (!store_) return entries;
  std::vector<base::Entry> found = store_->read_log(from, to, max_bytes);
  HF_ASSERT(is_same(found, entries));
  return found;
}

void Disk::crash(base::Random& random) {
  for (uint64_t keep = random.below(pending_log_.size() + 1); keep > 0; --keep) complete_log();
  for (uint64_t keep = random.below(pending_state_.size() + 1); keep > 0; --keep) complete_state();
  if (store_) interrupt(random);
  pending_log_.clear();
  pending_state_.clear();
  given_ = taken_ = {};
  // As a start removes what an interrupted installation left.
  open_state_ = state_file_;
  std::erase_if(states_, [this](const auto& state) { return state.first != state_file_; });
}

// The real one may end in the middle of a transaction.
void Disk::interrupt(base::Random& random) {
  if (!store_->is_open()) return;  // then the writes of an earlier end are still in doubt
  torn_log_.reset();
  torn_state_.reset();
  const bool is_plain = !pending_log_.empty() && !pending_log_.front().state_file;
  if (is_plain && random.chance(0.5)) {
    if (store_->is_through(pending_log_.front(), random)) {
      apply(pending_log_.front());
    } else {
      torn_log_ = std::move(pending_log_.front());
    }
  } else if (!pending_state_.empty() && open_state_ == state_file_ && random.chance(0.7)) {
    if (store_->is_through(pending_state_.front(), random)) {
      states_.at(open_state_).apply(pending_state_.front());
    } else {
      torn_state_ = std::move(pending_state_.front());
    }
  }
  store_->end(random);
}

// The store has been opened again: the twin learns what became of the writes under way.
void Disk::settle(base::Slot recorded) {
  if (torn_state_ && torn_state_->meta.applied == recorded) {
    states_.at(state_file_).apply(*torn_state_);
  }
  if (torn_log_ && is_visible(*torn_log_, store_->recover(recorded))) apply(*torn_log_);
  torn_state_.reset();
  torn_log_.reset();
}

// Anything of it, which would not be there without it. That all of it is, is seen by comparing.
bool Disk::is_visible(const base::LogWrite& write, const base::RecoveredLog& found) const {
  const auto is_new = [](const auto& written, const auto& now, const auto& before) {
    return written && now == *written && before != *written;
  };
  if (is_new(write.promised, found.promised, log_.promised)) return true;
  const auto config = write.config ? std::optional(write.config->version) : std::nullopt;
  if (is_new(config, found.config.version, log_.config.version)) return true;
  if (is_new(write.founding, found.founding, log_.founding)) return true;
  if (is_new(write.disk_lost, found.disk_lost, log_.disk_lost)) return true;
  if (is_new(write.first_retained, found.first_retained, log_.first_retained)) return true;
  for (const base::PeerMark& mark : write.peers) {
    const auto has = [&mark](const base::RecoveredLog& log) {
      return std::ranges::find(log.peers, mark) != log.peers.end();
    };
    if (has(found) && !has(log_)) return true;
  }
  for (const base::Entry& entry : write.entries) {
    const auto rows = store_->read_log(entry.slot, entry.slot, SIZE_MAX);
    const auto before = entries_.find(entry.slot);
    const bool was_there = before != entries_.end() && before->second.ballot == entry.ballot;
    if (!rows.empty() && rows.front().ballot == entry.ballot && !was_there) return true;
  }
  return false;
}

void Disk::damage_rows(base::Random& random) {
  // What was interrupted may or may not be there, under the same slots.
  if (entries_.empty() || torn_log_) return;
  std::set<base::Slot> flipped;
  // Those that are recorded as well, but mostly the last ones.
  for (uint64_t rows = random.chance(0.7) ? 1 : random.between(2, 4); rows > 0; --rows) {
    const uint64_t last = entries_.size() - 1;
    const bool near_end = random.chance(0.7);
    const uint64_t back = random.below(near_end ? std::min<uint64_t>(last, 8) + 1 : last + 1);
    const base::Slot slot = std::next(entries_.begin(), static_cast<ptrdiff_t>(last - back))->first;
    if (damaged_.insert(slot).second) flipped.insert(slot);
  }
  if (store_) store_->damage_log(flipped, random);
}

void Disk::lose_rows() {
  if (torn_log_) return;  // whether the limit below was raised, nobody knows yet
  if (store_) store_->lose_log();
  entries_.clear();
  lost_through_ = accepted_limit_;
  damaged_.clear();
  if (lost_through_ >= log_.first_retained) damaged_.insert(lost_through_);
}

void Disk::damage_state(base::Random& random) {
  torn_state_.reset();
  is_state_damaged_ = true;
  if (store_) {
    states_[state_file_] = {};
    return store_->damage_state(state_file_, random);
  }
  begin_state(store::other_state_file(state_file_));
}

void Disk::begin_state(const std::string& file) {
  states_.clear();
  states_[open_state_ = state_file_ = file];
}

bool Disk::is_in_doubt() const {
  return !doubted_.empty() || state().meta.applied.next() < log_.first_retained;
}

// -- snapshots ------------------------------------------------------------------------------------

base::SnapshotPart Disk::read_snapshot(base::Random& random, const paxos::SnapshotRead& read) {
  const StateImage& image = states_.at(open_state_);
  if (store_) {
    base::SnapshotPart part = store_->read_snapshot(read);
    if (part.id == 0 || images_->whole.contains(part.id)) return part;
    HF_ASSERT(part.slot == image.meta.applied);
    images_->whole.emplace(part.id, std::make_shared<const StateImage>(image));
    return part;
  }
  const bool has_none = given_.id == 0 || given_.slot < read.at_least;
  if (read.id == 0 && image.meta.applied && (has_none || random.chance(0.3))) {
    given_.slot = image.meta.applied;
    given_.total_bytes = size_of(image);
    const uint64_t fields[] = {log_.incarnation.value, given_.slot.value};
    given_.id = base::checksum(fields, sizeof fields, base::checksum(open_state_)) | 1;
    images_->whole.try_emplace(given_.id, std::make_shared<const StateImage>(image));
  }
  // It was read for too long. Also of many small parts some transfers must get to their end.
  const double part_of_it =
      static_cast<double>(read.max_bytes) / static_cast<double>(size_of(image));
  if (random.chance(std::min(0.003, 0.1 * part_of_it))) given_ = {};
  base::SnapshotPart part = given_;
  const bool is_other = read.id != 0 && read.id != part.id;
  if (part.id == 0 || is_other || read.offset >= part.total_bytes) return {};
  part.offset = read.offset;
  const uint64_t end = std::min<uint64_t>(part.total_bytes, read.offset + read.max_bytes);
  part.bytes = std::make_shared<const std::string>(snapshot_bytes(part.id, part.offset, end));
  part.checksum = base::checksum_of(part);
  return part;
}

void flip_bit(base::SnapshotPart& part, size_t byte) {
  std::string bytes = *part.bytes;
  bytes[byte] ^= 1;
  part.bytes = std::make_shared<const std::string>(std::move(bytes));
}

// Nobody could know it by the part.
void Disk::spoil(base::SnapshotPart& part) {
  flip_bit(part, part.bytes->size() - 1);
  part.checksum = base::checksum_of(part);
  images_->spoiled.insert(part.checksum);
}

std::optional<uint64_t> Disk::write_snapshot(const base::SnapshotPart& part) {
  taken_spoiled_ = (taken_spoiled_ && part.offset != 0) || images_->spoiled.contains(part.checksum);
  if (store_) return store_->write_snapshot(part);
  if (part.offset == 0) {
    taken_ = part;
    taken_bytes_.clear();
  }
  if (part.id != taken_.id || part.offset != taken_bytes_.size()) return std::nullopt;
  taken_bytes_ += *part.bytes;
  return part.end();
}

Disk::CheckedImage Disk::check_snapshot(base::SnapshotId id) {
  if (store_) {
    RealStore::CheckedSnapshot found = store_->check_snapshot(id);
    if (found.rows) states_[found.file] = *images_->whole.at(id);
    return {std::move(found.file), std::move(found.rows), false, std::move(found.refused)};
  }
  CheckedImage checked;
  if (taken_.id != id || taken_bytes_.size() != taken_.total_bytes) {
    checked.refused = "of " + std::to_string(taken_.total_bytes) + " bytes it has " +
                      std::to_string(taken_bytes_.size());
    return checked;
  }
  checked.file = store::other_state_file(open_state_);
  checked.is_damaged = taken_bytes_ != snapshot_bytes(id, 0, taken_.total_bytes);
  states_[checked.file] = *images_->whole.at(id);
  checked.rows = states_[checked.file].rows();
  return checked;
}

void Disk::switch_state() {
  HF_ASSERT(pending_state_.empty());
  if (store_) store_->switch_state();
  open_state_ = state_file_;
  given_ = {};
  std::erase_if(states_, [this](const auto& state) { return state.first != state_file_; });
}

std::unique_ptr<Disk> Disk::durable_copy() const {
  auto copy = std::make_unique<Disk>(*this);
  copy->on_durable_ = [](const base::Entry&) {};  // told of already
  copy->on_mended_ = [](const base::Entry&) {};
  base::Random nothing_under_way_survives(0);
  copy->pending_log_.clear();
  copy->pending_state_.clear();
  if (store_) copy->store_ = store_->durable_copy();
  copy->crash(nothing_under_way_survives);
  return copy;
}

void Disk::begin_with(const Directory& directory) {
  HF_ASSERT(entries_.empty() && directory.log.entries.empty());
  store_ = directory.store;
  log_ = directory.log;
  log_.pieces.clear();
  states_.clear();
  state_file_ = open_state_ = directory.state_file;
  states_[state_file_].apply(as_write(directory.rows));
}

std::shared_ptr<RealStore> Disk::real_copy(RealStore::Clock clock) const {
  if (store_) return store_->durable_copy();
  RealStore copy(log_.self, log_.incarnation, std::move(clock));
  copy.open();
  base::LogWrite write;
  write.promised = log_.promised;
  write.config = log_.config;
  write.founding = log_.founding;
  write.peers = log_.peers;
  write.first_retained = log_.first_retained;
  for (const auto& [slot, entry] : entries_) write.entries.push_back(entry);
  copy.write(write);
  base::StateWrite record = as_write(state().rows());
  record.cell = log_.config.cell;
  copy.write(record);
  return copy.durable_copy();
}

bool Disk::is_whole() const {
  return log_.founding == base::FoundingState::kFounded && !is_lost() && !is_damaged() &&
         !is_state_damaged_ && recorded() && !contradiction();
}

std::vector<base::Entry> Disk::unrecorded() const {
  std::vector<base::Entry> rows;
  for (auto row = entries_.upper_bound(recorded()); row != entries_.end(); ++row) {
    if (row->first.value != recorded().value + rows.size() + 1) break;
    rows.push_back(row->second);
  }
  return rows;
}

base::Slot Disk::last_slot() const {
  return std::max(recorded(), entries_.empty() ? base::Slot{} : entries_.rbegin()->first);
}

base::PeerMark Disk::known_mark(base::NodeId node) const {
  const auto mark = std::ranges::find(log_.peers, node, &base::PeerMark::node);
  return mark == log_.peers.end() ? base::PeerMark{} : *mark;
}

std::optional<std::string> Disk::contradiction() const {
  if (!states_.contains(state_file_)) return "log.db names " + state_file_ + ", which isn't there";
  const base::Slot applied = state().meta.applied;
  const std::string ends = state_file_ + " ends at slot " + std::to_string(applied.value);
  if (applied.next() < log_.first_retained && !is_state_damaged_) {
    return ends + ", but the log begins at slot " + std::to_string(log_.first_retained.value);
  }
  if (applied > lost_through_ && applied >= log_.first_retained && !entries_.contains(applied)) {
    return ends + ", which the log doesn't have";
  }
  return std::nullopt;
}

base::RecoveredLog Disk::recover_log() {
  base::RecoveredLog log = recover_twin();
  if (!store_) return log;
  base::RecoveredLog found = store_->recover(state().meta.applied);
  // A start that got no further may have been counted.
  HF_ASSERT(found.promised == log.promised && found.start_count >= log.start_count);
  log_.start_count = found.start_count;
  HF_ASSERT(found.config == log.config && found.founding == log.founding);
  HF_ASSERT(found.first_retained == log.first_retained && found.last_slot == log.last_slot);
  HF_ASSERT(found.disk_lost == log.disk_lost && found.damaged == log.damaged);
  HF_ASSERT(found.damage.empty() == log.damage.empty());
  HF_ASSERT(std::ranges::is_permutation(found.peers, log.peers));
  HF_ASSERT(is_same(found.entries, log.entries));
  return found;
}

base::RecoveredLog Disk::recover_twin() {
  ++log_.start_count;
  const base::Slot applied = state().meta.applied;
  // What a damaged row did is recorded: the log begins behind it.
  const auto in_doubt = damaged_.upper_bound(applied);
  if (in_doubt != damaged_.begin()) trim_below(std::prev(in_doubt)->next());
  if (applied >= log_.first_retained && !entries_.contains(applied)) trim_below(applied.next());
  doubted_ = damaged_;
  base::RecoveredLog log = log_;
  log.damaged.assign(damaged_.begin(), damaged_.end());
  log.last_slot = std::max(base::Slot{log_.first_retained.value - 1}, lost_through_);
  for (const auto& [slot, entry] : entries_) {
    log.last_slot = std::max(log.last_slot, slot);
    if (damaged_.contains(slot)) continue;
    if (slot > applied) {
      log.entries.push_back(entry);
    } else {
      log.pieces.push_back({slot, 1, entry.bytes()});
    }
  }
  if (is_in_doubt()) log.damage = "the disk is damaged";
  return log;
}

base::StateRows Disk::recover_state() {
  if (!store_) return state().rows();
  const bool starts = !store_->is_open();
  if (starts) store_->open();
  if (is_state_damaged_ && store_->state_file() != state_file_) {  // an empty one took its place
    begin_state(store_->state_file());
  }
  base::StateRows rows = store_->load();
  if (starts) settle(rows.meta.applied);
  HF_ASSERT(rows.meta == states_.at(open_state_).meta && store_->state_file() == state_file_);
  return rows;
}

}  // namespace holdfast::sim

#include "tests/sim/machine.h"

#include <algorithm>

#include "lockcore/base/assert.h"
#include "lockcore/base/limits.h"
#include "tests/sim/links.h"

namespace holdfast::sim {

Machine::Machine(World& world, const Options& options, Oracles& oracles, Network& network,
                 Links& links, std::shared_ptr<SnapshotImages> images, base::NodeId id)
    : world_(world),
      options_(options),
      oracles_(oracles),
      network_(network),
      links_(links),
      id_(id),
      random_(world.stream("machine", id.value)),
      barriers_(world.stream("barriers", id.value)),
      looks_(world.stream("looks", id.value)),
      resumes_(world.stream("resumes", id.value)),
      clock_(random_),
      images_(std::move(images)),
      level_(options.level_of(id)),
      disk_(new_voters_disk()),
      endings_(world, options, oracles.model.cancelled_leases(), id) {
  oracles_.clocks.on_rate(id_, clock_.rate());
}

std::unique_ptr<Disk> Machine::new_voters_disk() {
  return new_disk([this](const base::Entry& e) { oracles_.log.on_durable(id_, e); },
                  [this](const base::Entry& e) { oracles_.log.on_mended(id_, e); });
}

std::unique_ptr<Disk> Machine::new_disk(Disk::OnDurable on_durable, Disk::OnMended on_mended) {
  const base::Incarnation incarnation{random_.next() | 1};
  std::shared_ptr<RealStore> store;
  if (options_.store != 0) {
    store = std::make_shared<RealStore>(id_, incarnation, [&world = world_] {
      return std::chrono::steady_clock::time_point(std::chrono::nanoseconds(world.now()));
    });
  }
  return std::make_unique<Disk>(id_, incarnation, images_, std::move(store), std::move(on_durable),
                                std::move(on_mended));
}

// -- its life -------------------------------------------------------------------------------------

node::Options Machine::node_options() {
  node::Options options;
  options.paxos.self = id_;
  options.paxos.level = level_;
  options.paxos.address = first_address(id_);
  options.paxos.join = !options_.founds(id_);
  for (uint32_t i = 1; i <= options_.machines() && !options.paxos.join; ++i) {
    if (!options_.founds({i})) continue;
    options.paxos.cluster.push_back({base::NodeId{i}, {}, first_address({i}), true});
  }
  options.paxos.heartbeat = base::Duration::from_ms(options_.heartbeat_ms_of(id_));
  options.paxos.election = base::Duration::from_ms(options_.election_ms_of(id_));
  options.paxos.youth = base::Duration::from_ms(options_.youth_ms);
  options.paxos.defer_delay = base::Duration::from_ms(options_.rest_delay_ms);
  options.record_interval = base::Duration::from_ms(options_.record_ms);
  options.effects_per_turn = static_cast<size_t>(options_.effects_per_turn);
  options.paxos.log_slots = static_cast<uint64_t>(options_.log_slots);
  options.paxos.log_bytes = static_cast<uint64_t>(options_.log_bytes);
  options.paxos.message_bytes = static_cast<size_t>(options_.message_bytes);
  options.paxos.log_cache_bytes = static_cast<size_t>(options_.log_cache_bytes);
  options.paxos.snapshot_part_bytes = options_.part_bytes_in_use();
  // Leases here are short.
  if (options_.checkpoints != 0) {
    options.checkpoint_min_ttl = base::Duration::from_ms(options_.ttl_ms);
  }
  options.paxos.random_seed = random_.next();
  options.paxos.process_nonce = random_.next() | 1;
  options.paxos.new_cell = base::CellId{random_.next() | 1};
  return options;
}

void Machine::start() {
  dies_after_.reset();
  if (node_ || disk_full_ || world_.failed()) return;
  if (is_noticed_ && !is_noticed_(*disk_)) return;
  ++process_;
  still_ = 0;
  deaf_ = dying_ = false;
  resumed_at_ = world_.now();
  leads_in_ = {};
  linked_ = 0;
  oracles_.leaders.on_started(id_);
  oracles_.levels.on_started(id_, level_);
  oracles_.clocks.on_started(id_);
  turn_planned_ = false;
  tick_planned_at_ = -1;
  log_group_ = 0;
  doing_state_task_ = false;
  long_log_writes_ = 0;
  snapshots_ = 0;
  refused_at_ = {-1, -1};
  state_writes_.clear();
  state_tasks_.clear();
  for (node::Effects& fx : effects_) fx.clear();
  if (const auto bad = disk_->contradiction()) {
    world_.fail(name() + " can't start: " + *bad);
    return;
  }
  base::StateRows rows = disk_->recover_state();
  oracles_.states.on_recovered(id_, rows);
  if (const auto history = disk_->history()) {
    oracles_.model.check_history(id_, *history, rows.meta.cell_time_ms);
  }
  locks::LockTable table;
  if (auto bad = table.restore(std::move(rows))) {
    world_.fail(name() + " can't restore: " + *bad);
    return;
  }
  look_due_ = true;
  told_applied_ = table.meta().applied;
  // It may have died before the first turn with a snapshot that it had installed.
  oracles_.log.on_applied(id_, told_applied_);
  base::RecoveredLog log = disk_->recover_log();
  node_ = std::make_unique<node::Node>(node_options(), std::move(log), std::move(table), now());
  world_.trace(name() + " starts");
  links_.on_started(*this);
  plan_turn();
}

void Machine::crash() {
  dies_after_.reset();
  if (!node_) return;
  world_.trace(name() + " crashes");
  node_.reset();
  ended_at_ = world_.now();
  disk_->crash(random_);
  if (std::exchange(has_damaged_record_, false)) damage_state();
  backlog_.clear();
  for (auto& [ref, call] : std::exchange(calls_, {})) {
    // The clients' connections break: they hear of it after a while.
    world_.after(static_cast<int64_t>(random_.between(50, 5'000)) * kUs,
                 [done = call.done] { done(CallResult{.unreachable = true}); });
  }
  links_.on_ended(*this);
  oracles_.clocks.on_ended(id_);
  if (on_end_) on_end_();
}

// The reason must name something that has happened to this node.
bool Machine::may_end_for(std::string_view reason) const {
  const auto says = [reason](std::string_view words) { return reason.find(words) != reason.npos; };
  // A node that comes back from an older cell may know the id of one that has yet to join, and
  // tells it that its disk was lost, or that it was removed.
  const bool is_mistaken = oracles_.lives.has_strangers() && disk_->is_empty();
  if (says("feature level")) return oracles_.log.config().level > level_;
  if (says("must never serve again")) return oracles_.lives.has_heir();
  if (says("was lost or wiped")) return oracles_.lives.has_forgotten(id_) || is_mistaken;
  return says("was removed from") && (oracles_.log.config().has_removed(id_) || is_mistaken);
}

// P10: the process ends by itself, and with everything on its disk that it had handed over. Its
// service manager starts it again, to no avail.
void Machine::end_refused(const std::string& reason) {
  const bool is_too_old = oracles_.log.config().level > level_;
  if (!may_end_for(reason)) return world_.fail(name() + " gives up: " + reason);
  world_.trace(name() + " gives up: " + reason);
  const bool has_left = reason.find("was removed from") != std::string::npos;
  if (has_left && !disk_->is_empty()) oracles_.log.on_left(id_);
  while (disk_->log_busy() && !random_.chance(0.1)) disk_->complete_log();
  crash();
  constexpr int kRestarts = 3;
  if (is_too_old) {
    install(oracles_.log.config().level);  // somebody reads the log
  } else if (++restarts_refused_ > kRestarts) {
    return;
  }
  world_.after(static_cast<int64_t>(random_.between(10, 2'000)) * kMs, [this] { start(); });
}

void Machine::stand_still(bool deaf) {
  if (!node_) return;
  ++still_;
  deaf_ |= deaf;
}

void Machine::go_on() {
  if (!node_ || still_ == 0 || --still_ > 0) return;
  resumed_at_ = world_.now();
  oracles_.clocks.on_resumed();
  endings_.on_resumed();
  deaf_ = false;
  auto backlog = std::exchange(backlog_, {});
  const uint64_t process = process_;
  if (chance_of(resumes_, options_.timers_first)) finish_turn();
  for (auto& [arrived, what] : backlog) {
    arrived_ = arrived;
    deliver(process, what);
  }
  arrived_.reset();
  plan_turn();
}

void Machine::set_clock_factor(double factor) {
  clock_.set_factor(factor, world_.now());
  oracles_.clocks.on_rate(id_, clock_.rate());
  if (factor == 1) {
    if (node_) plan_tick();  // what was planned by the old rate may be far off
    return;
  }
  wild_clock_ = true;
  oracles_.model.on_wild_clock();
}

void Machine::wipe_disk() {
  HF_ASSERT(!node_);
  disk_ = new_disk([](const base::Entry&) {}, [](const base::Entry&) {});
  is_noticed_ = nullptr;
  forget("is wiped");
}

void Machine::replace_disk() {
  HF_ASSERT(!node_);
  if (disk_->is_empty()) disk_ = new_voters_disk();
}

void Machine::put_back(std::unique_ptr<Disk> copy, std::function<bool(const Disk&)> is_noticed) {
  HF_ASSERT(!node_);
  disk_ = std::move(copy);
  is_noticed_ = std::move(is_noticed);
  forget("is an older copy");
}

void Machine::damage_log() {
  disk_->damage_rows(random_);
  world_.trace("rows in the log of " + name() + " are damaged");
  if (!node_) return;
  world_.after(static_cast<int64_t>(random_.between(0, 3'000)) * kMs,
               [this, process = process_] { verify_log(process); });
}

void Machine::lose_rows() {
  HF_ASSERT(!node_);
  disk_->lose_rows();
  world_.trace("all rows in the log of " + name() + " are lost");
}

void Machine::damage_state() {
  HF_ASSERT(!node_);
  disk_->damage_state(random_);
  world_.trace("the state of " + name() + " is damaged");
}

void Machine::damage_record() {
  if (!node_) return;
  has_damaged_record_ = true;
  world_.trace("the state of " + name() + " is damaged, and it finds that");
  deliver(process_,
          [](node::Node& node, base::Instant, node::Effects&) { node.on_state_damaged(); });
}

void Machine::forget(const char* how) {
  oracles_.lives.on_forgotten(id_);
  world_.trace("the disk of " + name() + " " + how);
}

void Machine::end_disk_faults() {
  disk_stalled_until_ = disk_slower_ms_ = 0;
  disk_full_ = spoils_snapshots_ = false;
  calm_ = true;
}

// -- its loop -------------------------------------------------------------------------------------

node::ClientRef Machine::call(base::AnswerKey key, const Ask& ask, CallDone done, bool here) {
  const node::ClientRef ref = next_ref_++;
  calls_.emplace(ref,
                 Call{std::move(done), world_.now(), key, here, oracles_.log.applied_anywhere()});
  ask(*node_, ref, now(), *fx_);
  return ref;
}

void Machine::command(node::ClientRef call, locks::Command command, node::Effects& fx) {
  calls_.at(call).by = command.by;
  const size_t replies = fx.replies.size();
  node_->on_command(call, locks::Command(command), now(), fx);
  if (fx.replies.size() == replies) endings_.on_command(*node_, command, now());
}

void Machine::renew(node::ClientRef call, const node::RenewRequest& request, node::Effects& fx) {
  endings_.on_renewal(*node_, request, arrived_.value_or(now()), now());
  node_->on_renew(call, request, now(), fx);
  endings_.on_renewed(*node_, request, now());
}

void Machine::disconnect(uint64_t via, node::Effects& fx) {
  endings_.on_disconnected(*node_, via, now());
  node_->on_disconnected(via, now(), fx);
}

void Machine::drop(node::ClientRef call) {
  if (calls_.erase(call) != 0) node_->on_dropped(call);
}

// Events that come within a few microseconds share a turn, as they do in a real loop.
void Machine::plan_turn() {
  if (turn_planned_) return;
  turn_planned_ = true;
  world_.after(static_cast<int64_t>(random_.between(1, 30)) * kUs, [this, process = process_] {
    if (!node_ || process_ != process) return;
    turn_planned_ = false;
    if (still_ == 0) finish_turn();
  });
}

void Machine::finish_turn() {
  const auto wall_ms = static_cast<uint64_t>(std::max<int64_t>(0, world_.wall_ms() + wall_ms_));
  node_->finish_turn(now(), node::WallClock{wall_ms}, *fx_, [this] { tell_peers_and_disk(); });
  // Of this turn, or of a snapshot that was installed since the last one.
  const base::Slot applied = node_->table().meta().applied;
  const base::Slot before = std::exchange(told_applied_, applied);
  if (applied != before) oracles_.log.on_applied(id_, applied);
  oracles_.log.on_recorded(id_, disk_->recorded());
  if (!fx_->paxos.fatal && applied)
    oracles_.levels.on_applied(id_, oracles_.log.config_of(applied).level);
  if (oracles_.log.changes_between(before, applied)) oracles_.leaders.on_reconfigured(id_, before);
  look(before);
  carry_out();
  if (dying_) crash();
  if (!node_) return;
  check_leader();
  oracles_.clocks.on_turn(id_, node_->replica(), now());
  endings_.on_turn(*node_, now());
  check_age();
  plan_tick();
  // Whoever asks for a look at the record waits for what came of it.
  if (node_->active() && state_writes_.empty() && chance_of(barriers_, options_.barriers)) {
    deliver(process_, [](node::Node& node, base::Instant now, node::Effects& fx) {
      node.propose_barrier(now, fx);
    });
  }
}

// All of a state, and of what must be true of it, is looked at now and then: that takes longer than
// the turn did. The protocol's part of it is less, and looked at more often.
void Machine::look(base::Slot before) {
  constexpr int64_t kOften = 125;  // of a thousand turns
  const locks::LockTable& table = node_->table();
  const base::Slot applied = table.meta().applied;
  if (applied != before) oracles_.states.on_applied(id_, before, table);
  const bool is_due =
      look_due_ || fx_->became_active || fx_->paxos.role_changed || fx_->state_file || fx_->compare;
  look_due_ = false;
  const auto drawn = static_cast<int64_t>(looks_.below(1000));
  if (is_due || drawn < options_.look) {
    node_->check_invariants();
  } else if (drawn < kOften) {
    node_->replica().check_invariants();
  }
  if (is_due || (applied != before && oracles_.states.is_drawn(applied))) {
    oracles_.states.look_at_all(id_, table);
  }
}

void Machine::look_at_all() {
  if (!node_) return;
  node_->check_invariants();
  oracles_.states.look_at_all(id_, node_->table());
  oracles_.model.check_all_events(id_, node_->table());
  if (const auto history = disk_->history()) {
    oracles_.model.check_history(id_, *history, node_->table().meta().cell_time_ms);
  }
}

bool Machine::dies_here() {
  if (!dying_ && dies_after_ && (*dies_after_)-- == 0) dying_ = true;
  return dying_;
}

void Machine::tell_peers_and_disk() {
  for (paxos::Outgoing& message : fx_->paxos.messages) {
    if (dies_here()) return;
    links_.send(*this, std::move(message));
  }
  fx_->paxos.messages.clear();
  for (base::LogWrite& write : fx_->paxos.writes) {
    if (dies_here()) return;
    for (const base::Entry& entry : write.entries) {
      oracles_.log.on_written(id_, entry);
      oracles_.levels.on_written(entry);
      if (entry.kind == base::EntryKind::kReconfigure) {
        oracles_.leaders.on_change_written(id_, entry, now());
      }
    }
    disk_->queue(std::move(write));
  }
  fx_->paxos.writes.clear();
  if (disk_->log_busy()) write_log();
}

void Machine::carry_out() {
  if (world_.tracing()) {
    for (auto& notice : fx_->paxos.notices) world_.trace(name() + ": " + notice.text);
    if (fx_->became_active) {
      world_.trace(name() + " is active, round " + std::to_string(node_->replica().ballot().round));
    }
  }
  // A leader that resumes (P14) has its own deadlines, and was no leader in its last turn.
  const bool resumes = !leads_in_ && node_->replica().config().voters() > 1;
  if (fx_->became_active && !resumes) check_remainders();
  tell_peers_and_disk();
  if (dying_) return;
  node::Effects& fx = *fx_;
  fx_ = fx_ == &effects_[0] ? &effects_[1] : &effects_[0];
  carry_out(fx);
  fx.clear();
}

// What clients do when they are answered goes into the next turn's effects.
void Machine::carry_out(node::Effects& fx) {
  carry_out_snapshots(fx);
  if (fx.record && !dies_here()) {
    disk_->queue(std::move(*fx.record));
    write_state(fx.compare.has_value());
  }
  for (paxos::LogRead& read : fx.paxos.reads) read_log(read);
  answer_calls(fx);
  if (fx.paxos.fatal) return end_refused(*fx.paxos.fatal);
  follow_members();
}

// As the driver does it: whoever isn't a member any more is hung up on.
void Machine::follow_members() {
  const uint64_t contacts = node_->replica().contacts_version();
  if (contacts == linked_) return;
  linked_ = contacts;
  links_.keep_contacts(*this);
}

void Machine::answer_calls(node::Effects& fx) {
  for (auto& reply : fx.replies) {
    if (dies_here()) return;
    if (const auto it = calls_.find(reply.ref); it != calls_.end()) {
      oracles_.model.on_told(id_, it->second.key, it->second.by, node_->table().meta().revision,
                             reply.answer);
    }
    answer(reply.ref, CallResult{.answer = std::move(reply.answer)});
  }
  for (auto& reply : fx.renewals) {
    if (dies_here()) return;
    check_confirmed(reply.ref, reply.error.has_value());
    answer(reply.ref, CallResult{.renewal = std::move(reply)});
  }
  for (auto& reply : fx.admin) {
    if (dies_here()) return;
    answer(reply.ref, CallResult{.admin = std::move(reply)});
  }
  const base::Revision seen = node_->table().meta().revision;
  for (auto& reply : fx.reads) {
    if (dies_here()) return;
    check_confirmed(reply.ref, reply.error.has_value());
    if (const auto it = calls_.find(reply.ref); it != calls_.end() && !reply.error) {
      oracles_.log.check_read(id_, node_->table().meta().applied, it->second.applied);
    }
    answer(reply.ref, CallResult{.read = reply, .revision = seen});
  }
}

void Machine::answer(node::ClientRef ref, const CallResult& result) {
  const auto it = calls_.find(ref);
  if (it == calls_.end()) return;
  CallDone done = std::move(it->second.done);
  calls_.erase(it);
  done(result);
}

void Machine::check_confirmed(node::ClientRef ref, bool is_error) {
  const auto it = calls_.find(ref);
  if (is_error || it == calls_.end()) return;
  if (it->second.here) {
    return oracles_.leaders.on_answer_here(id_, node_->replica().ballot(), it->second.since);
  }
  oracles_.leaders.on_confirmed_answer(id_, node_->replica().ballot(), it->second.since);
}

// A leader without a quorum's word for an election timeout steps down (P8). After a standstill it
// has a moment to read what came meanwhile.
void Machine::check_leader() {
  const paxos::Replica& replica = node_->replica();
  if (replica.role() != paxos::Role::kLeader) {
    if (replica.role() != paxos::Role::kCandidate) asks_since_ = world_.now();
    const bool is_slow = disk_stalled_until_ > world_.now() || disk_slower_ms_ != 0;
    if (options_.outlasts_stalls != 0 && leads_in_ != base::Ballot{} && is_slow) {
      world_.fail(name() + " steps down although no majority could do without its disk (L4)");
    }
    leads_in_ = {};
    return;
  }
  if (leads_in_ != replica.ballot()) {
    leads_in_ = replica.ballot();
    leads_since_ = world_.now();
    if (network_.width() != 0) oracles_.leaders.on_leads_over_narrow_links();
    // Before or after a first slot of its ballot was chosen, and before many know that it was.
    const int64_t chosen_in = 2 * (options_.max_delay_us + options_.max_fsync_us) * kUs;
    if (dies_leading_ && !calm_) {
      crash_in(draw_below(2 * chosen_in), options_.election_ms * kMs / 4);
    }
  }
  const int64_t patience = (2 * options_.election_ms + 4 * options_.heartbeat_ms) * kMs;
  if (!replica.handing_over()) keeps_office_at_ = world_.now();
  if (world_.now() - std::max(keeps_office_at_, resumed_at_) > 2 * patience && !wild_clock_) {
    world_.fail(name() + " neither leads nor gives up handing over");
  }
  if (replica.config().voters() == 1) return;
  const int64_t slow_patience = patience + base::kSlowLinkElections * options_.election_ms * kMs;
  if (slow_link_at_ && world_.now() - *slow_link_at_ < slow_patience) return;
  // Its first round may take twice as long as its election did.
  if (world_.now() - leads_since_ < 2 * (leads_since_ - asks_since_) + patience) return;
  const int64_t heard_at = oracles_.leaders.quorum_word_at(id_);
  const int64_t silent = world_.now() - std::max({heard_at, leads_since_, resumed_at_});
  if (silent > patience && !wild_clock_) {
    world_.fail(name() + " goes on leading although no quorum answers (P8)");
  }
}

// `most_down_ns`: it is started again within so long; 0: by whoever wanted it to die.
void Machine::crash_in(int64_t ns, int64_t most_down_ns) {
  world_.after(ns, [this, most_down_ns, process = process_] {
    if (process_ != process || calm_) return;  // in peace nobody starts it
    crash();
    if (most_down_ns != 0) world_.after(draw_below(most_down_ns), [this] { start(); });
  });
}

void Machine::crash_amid(Exchange exchange, bool on) {
  if (on) {
    dies_amid_.insert(exchange);
  } else {
    dies_amid_.erase(exchange);
  }
}

void Machine::on_exchange(Exchange exchange) {
  if (!node_ || !dies_amid_.contains(exchange)) return;
  // The frequent ones must get to their end now and then.
  const bool is_rare = exchange == Exchange::kPromise || exchange == Exchange::kMembership;
  if (!random_.chance(is_rare ? 0.25 : 0.02)) return;
  crash_in(draw_below((options_.max_delay_us + options_.max_fsync_us) * kUs), 10 * kMs);
}

void Machine::check_age() {
  using Leads = LeaderChecker::Leads;
  const bool is_alone = node_->replica().config().voters() == 1;
  const Leads leads = !node_->active() ? Leads::kNo : is_alone ? Leads::kAlone : Leads::kWithOthers;
  oracles_.leaders.on_age(id_, node_->state_age_ms(now()), now(), leads);
}

void Machine::plan_tick() {
  const base::Instant next = node_->next_tick();
  if (next == base::kNever) return;
  const int64_t at = world_.now() + clock_.true_ns(std::max(base::Duration{1000}, next - now()));
  if (tick_planned_at_ >= 0 && tick_planned_at_ <= at) return;
  tick_planned_at_ = at;
  world_.after(at - world_.now(), [this, at, process = process_] {
    if (process_ != process) return;
    if (tick_planned_at_ == at) tick_planned_at_ = -1;
    // As the driver does it: what was due may have been put off meanwhile.
    if (still_ == 0 && node_ && now() < node_->next_tick()) return plan_tick();
    deliver(process,
            [](node::Node& node, base::Instant now, node::Effects& fx) { node.on_tick(now, fx); });
  });
}

std::optional<std::string> Machine::call_since(int64_t since, bool queued_too) const {
  for (const auto& [ref, call] : calls_) {
    const bool is_queued =
        node_->table().op_state(call.key.client, call.key.number) == locks::OpState::kWaiting;
    if (call.since >= since || (is_queued && !queued_too)) continue;
    const std::string what = call.here ? "a read of whichever node"
                             : call.key.client
                                 ? "operation " + std::to_string(call.key.number) + " of client " +
                                       std::to_string(call.key.client.value)
                                 : "a renewal or a read";
    return what + ", since " + std::to_string(call.since / kMs) + " ms";
  }
  return std::nullopt;
}

// -- its disk -------------------------------------------------------------------------------------

int64_t Machine::disk_delay(int64_t times) {
  const auto us = static_cast<int64_t>(random_.between(
      static_cast<uint64_t>(options_.min_fsync_us), static_cast<uint64_t>(options_.max_fsync_us)));
  const int64_t stall = std::max<int64_t>(0, disk_stalled_until_ - world_.now());
  return stall + times * us * kUs + disk_slower_ms_ * kMs;
}

// Group commit, as the store's: all that gathered while one transaction ran goes into the next.
void Machine::write_log() {
  if (log_group_ != 0) return;
  log_group_ = disk_->log_writes();
  world_.after(disk_delay(), [this, process = process_] { finish_log_write(process); });
}

// The disk goes on while the process stands still; what it did is heard of later.
void Machine::finish_log_write(uint64_t process) {
  if (!node_ || process_ != process) return;
  if (disk_stalled_until_ > world_.now()) {
    world_.after(disk_delay(), [this, process] { finish_log_write(process); });
    return;
  }
  if (disk_full_) {
    world_.trace(name() + " can't write its log");
    return crash();  // P11
  }
  const base::WriteId id = disk_->complete_log(std::exchange(log_group_, 0));
  check_log_length();
  if (disk_->log_busy()) write_log();
  deliver(process, [id](node::Node& node, base::Instant now, node::Effects& fx) {
    node.on_written(id, now, fx);
  });
}

// 2.10, whoever lags, and whatever waits for a snapshot. It is trimmed by and by, after bursts too:
// what is too long gets shorter. With limits as small as ours a slow disk's writes bring more slots
// than one of them trims.
void Machine::check_log_length() {
  constexpr int kPatience = 300;
  const auto slots = static_cast<uint64_t>(options_.log_slots);
  const uint64_t rows = disk_->recorded_rows();
  const bool is_long = disk_slower_ms_ == 0 && rows > slots * (base::kLogForFollowers + 1);
  if (!is_long) return void(long_log_writes_ = 0);
  if (++long_log_writes_ == 1) {
    log_long_since_ = world_.now();
    longest_log_ = 0;
  }
  const bool got_shorter = rows < longest_log_;
  longest_log_ = std::max(longest_log_, rows);
  if (long_log_writes_ <= kPatience || world_.now() < log_long_since_ + 1'000 * kMs) return;
  long_log_writes_ = 0;
  if (got_shorter) return;
  world_.fail(name() + " keeps " + std::to_string(rows) +
              " slots in its log that it has recorded, and is to keep " + std::to_string(slots));
}

void Machine::write_state(bool compare) {
  state_writes_.push_back(compare);
  if (state_writes_.size() == 1) write_next_state();
}

void Machine::write_next_state() {
  world_.after(disk_delay(calm_ ? 1 : options_.state_times), [this, process = process_] {
    if (!node_ || process_ != process) return;
    if (disk_full_) {
      world_.trace(name() + " can't write its state");
      return crash();  // P11
    }
    const base::Slot slot = disk_->complete_state();
    const bool compare = state_writes_.front();
    state_writes_.pop_front();
    if (!state_writes_.empty()) write_next_state();
    if (compare) compare_state();
    deliver(process, [slot](node::Node& node, base::Instant now, node::Effects& fx) {
      node.on_recorded(slot, now, fx);
    });
  });
}

void Machine::read_log(paxos::LogRead read) {
  world_.after(disk_delay(), [this, read, process = process_] {
    deliver(process, [this, read](node::Node& node, base::Instant now, node::Effects& fx) {
      node.on_log_read(read.id, disk_->read_log(read.from, read.to, read.max_bytes), now, fx);
      const auto damaged = disk_->damaged_rows().lower_bound(read.from);
      if (damaged != disk_->damaged_rows().end() && *damaged <= read.to) {
        node.on_log_damaged(*damaged, now, fx);
      }
    });
  });
}

// As the daemon does now and then.
void Machine::verify_log(uint64_t process) {
  for (const base::Slot slot : std::set(disk_->damaged_rows())) {
    static_cast<void>(disk_->read_log(slot, slot, SIZE_MAX));  // a real store must notice as well
    deliver(process, [slot](node::Node& node, base::Instant now, node::Effects& fx) {
      node.on_log_damaged(slot, now, fx);
    });
  }
}

// L5: a new leader gives a lease that was checkpointed what was left of it, and no more.
void Machine::check_remainders() {
  const locks::LockTable& table = node_->table();
  for (const base::LeaseId id : table.lease_ids({}, SIZE_MAX)) {
    const uint64_t left_ms = table.lease(id)->left_ms;
    const auto given_ms = node_->remaining_ms(id, now());
    if (left_ms == 0 || !given_ms || *given_ms <= static_cast<int64_t>(left_ms)) continue;
    if (node_->renewal_under_way(id)) continue;  // one that waited between two leaders
    world_.fail(name() + " gives lease " + std::to_string(id.value) + " " +
                std::to_string(*given_ms) + " ms of which " + std::to_string(left_ms) +
                " were left");
  }
}

// -- snapshots ------------------------------------------------------------------------------------

void Machine::carry_out_snapshots(node::Effects& fx) {
  for (const paxos::SnapshotRead& read : fx.paxos.snapshot_reads) {
    after_disk([this, read](node::Node& node, base::Instant now, node::Effects& out) {
      base::SnapshotPart part = disk_->read_snapshot(random_, read);
      if (part.id != 0 && spoils_snapshots_) {
        disk_->spoil(part);
      } else if (part.id != 0 && !calm_ && random_.chance(0.01)) {
        flip_bit(part, random_.below(part.bytes->size()));
      }
      node.on_snapshot_read(read.peer, read.id, std::move(part), now, out);
    });
  }
  for (base::SnapshotPart& part : fx.paxos.snapshot_writes) {
    state_tasks_.push_back(
        [this, part = std::move(part)](node::Node& node, base::Instant now, node::Effects& out) {
          if (const auto upto = disk_->write_snapshot(part)) {
            node.on_snapshot_stored(part.id, *upto, now, out);
          }
        });
  }
  if (fx.paxos.snapshot_check) {
    const Event check = [this, id = fx.paxos.snapshot_check->id](
                            node::Node& node, base::Instant now, node::Effects& out) {
      check_snapshot(id, node, now, out);
    };
    world_.after(options_.snapshot_ms * kMs, [this, check, process = process_] {
      if (!node_ || process_ != process) return;
      state_tasks_.push_back(check);
      do_state_tasks();
    });
  }
  do_state_tasks();
  if (fx.state_file) {
    disk_->switch_state();
    if (++snapshots_ > options_.most_snapshots && options_.most_snapshots != 0) {
      world_.fail(name() + " needs one snapshot after the other, and never catches up");
    }
    refused_at_ = {-1, -1};
  }
}

void Machine::check_snapshot(base::SnapshotId id, node::Node& node, base::Instant now,
                             node::Effects& fx) {
  Disk::CheckedImage checked = disk_->check_snapshot(id);
  if (disk_->has_spoiled_part() && (!checked.rows || checked.is_damaged)) {
    check_patience();
    return node.on_snapshot_refused(id, "it is damaged", now, fx);
  }
  if (!checked.rows) {
    // Damaged parts are asked for again, and nobody's state is given away damaged but those above.
    world_.fail(name() + " stored a snapshot that can't be used: " + checked.refused);
    return;
  }
  if (checked.is_damaged) {
    // The store would find it in the rows. But that they are looked at must not be needed.
    world_.fail(name() + " stored a damaged snapshot");
    return;
  }
  oracles_.states.on_recovered(id_, *checked.rows);
  locks::LockTable table;
  if (auto bad = table.restore(std::move(*checked.rows))) {
    world_.fail(name() + " can't load a snapshot: " + *bad);
    return;
  }
  node.on_snapshot_checked({id, checked.file, std::move(table)}, now, fx);
  // While the log is told which state is the one from now on, or just after.
  if (dies_installing_ && !calm_) crash_in(draw_below(2 * options_.max_fsync_us) * kUs, 0);
}

// Each may be gigabytes, and nobody may have a better one.
void Machine::check_patience() {
  const int64_t before = std::exchange(refused_at_[0], std::exchange(refused_at_[1], world_.now()));
  if (before < 0 || world_.now() >= before + options_.election_ms_of(id_) * kMs) return;
  world_.fail(name() + " takes in one useless snapshot after the other");
}

// One after the other, as the state thread does them.
void Machine::do_state_tasks() {
  if (state_tasks_.empty() || doing_state_task_) return;
  doing_state_task_ = true;
  after_disk([this](node::Node& node, base::Instant now, node::Effects& fx) {
    doing_state_task_ = false;
    const Event task = std::move(state_tasks_.front());
    state_tasks_.pop_front();
    task(node, now, fx);
    do_state_tasks();
  });
}

void Machine::after_disk(Event what) {
  world_.after(disk_delay(),
               [this, what = std::move(what), process = process_] { deliver(process, what); });
}

// What `lockctl check` compares: what is recorded at a barrier.
void Machine::compare_state() {
  oracles_.states.on_recovered(id_, disk_->recover_state());
}

}  // namespace holdfast::sim

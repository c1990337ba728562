#include "daemon/driver.h"

#include <algorithm>

#include <fmt/format.h>

#include "daemon/cell_time.h"
#include "daemon/config/own_address.h"
#include "daemon/exit_codes.h"
#include "daemon/gate/gate.h"
#include "daemon/services/backup_note.h"
#include "daemon/system/freed_at_once.h"
#include "daemon/system/random.h"
#include "daemon/system/wall_clock.h"
#include "lockcore/base/assert.h"
#include "lockcore/locks/digest.h"
#include "rpc/peer_server.h"

namespace holdfast::daemon {
namespace {

constexpr size_t kMaxSnapshotReaders = 16;  // parts that operators wait for
// From the finding to the mending, so that whoever asked for the look is told what it found; and
// as long again while the cell can't do without this node.
constexpr auto kMendAfter = base::Duration::from_ms(10'000);
constexpr uint64_t kSlowFsyncUs = 100'000;
constexpr auto kRepeatSlowDisk = base::Duration::from_ms(10'000);
constexpr auto kRepeatUnmended = base::Duration::from_ms(600'000);
constexpr auto kLongWait = base::Duration::from_ms(1'000);

node::Options node_options(const Config& config) {
  node::Options options;
  options.paxos.self = config.id;
  options.paxos.level = config.level;
  options.paxos.address = own_address(config);
  // A list of this node alone may just be the default, where a cell has stored another.
  if (config.cluster.size() > 1) options.paxos.cluster = config.cluster;
  options.paxos.heartbeat = config.heartbeat;
  options.paxos.election = config.election;
  options.paxos.log_slots = config.log_slots;
  options.paxos.log_bytes = config.log_bytes;
  options.paxos.random_seed = random_number();
  options.paxos.process_nonce = random_number();
  options.paxos.join = !config.join.empty();
  options.paxos.new_cell = base::CellId{random_number()};
  options.paxos.given_out = config.given_out;
  return options;
}

node::Node make_node(const Config& config, OpenedStore& store) {
  node::Options options = node_options(config);
  options.cell_time_ms =
      noted_cell_time_ms(config.data_dir, store.table.config().cell, store.table.meta().applied);
  return {std::move(options), std::move(store.recovered), std::move(store.table),
          rpc::boottime_now()};
}

std::string ballot_text(base::Ballot ballot) {
  return fmt::format("{}.{}", ballot.round, ballot.node.value);
}

std::string members_text(const std::vector<base::Member>& members) {
  std::string text;
  for (const base::Member& member : members) {
    text += fmt::format("{}{}={}", text.empty() ? "" : ",", member.id.value, member.address);
  }
  return text;
}

}  // namespace

// A hint that node.next_tick() is due: end_turn() decides, by boottime_now(). libuv's clock may be
// slewed, so a long wait ends early, and goes on after a look.
//
// uv_run() runs due timers before it polls, and then sleeps for as long as the *other* timers
// allow: one that comes due just then would be followed by a sleep without end. So it repeats until
// it is armed anew.
struct Driver::Timer {
  uv_timer_t handle;
  base::Instant armed_for = base::kNever;  // kNever: it is not, or has fired

  explicit Timer(uv_loop_t& loop) {
    HF_ASSERT(uv_timer_init(&loop, &handle) == 0);
    handle.data = this;
  }
  void arm(base::Instant due, base::Instant now) {
    if (due == base::kNever) uv_timer_stop(&handle);
    if (due == armed_for) return;
    armed_for = due;
    if (due == base::kNever) return;
    base::Duration left = due - now;
    if (left > kLongWait) left = rpc::least_on_slewed(left);
    const int64_t ms = std::max<int64_t>(left.ms_ceil(), 0);
    auto fired = [](uv_timer_t* timer) {
      static_cast<Timer*>(timer->data)->armed_for = base::kNever;
    };
    uv_update_time(handle.loop);
    uv_timer_start(&handle, fired, static_cast<uint64_t>(ms), 1);
  }
  void close() {
    uv_close(reinterpret_cast<uv_handle_t*>(&handle),
             [](uv_handle_t* closed) { delete static_cast<Timer*>(closed->data); });
  }
};

Driver::Driver(rpc::EventLoop& loop, const Config& config, OpenedStore store,
               const Verification& before)
    : loop_(loop),
      data_dir_(config.data_dir),
      heartbeat_(config.heartbeat),
      node_(make_node(config, store)),
      timer_(new Timer(loop.uv())),
      gate_(std::make_unique<Gate>(loop.port(), config, *this)),
      peers_(loop.port(), config.id, *gate_, *this),
      space_(std::move(store.space)),
      verification_(before),
      scrub_interval_(config.scrub_interval),
      scrub_at_(rpc::boottime_now() + scrub_interval_),
      slow_disk_(kRepeatSlowDisk),
      unmended_(kRepeatUnmended) {
  const std::string record = store.log->state_file();
  // Called on a writer's thread, once for all that finishes until the next drain.
  auto wake = [this] { loop_.post([this] { drain_writer(); }); };
  writer_ = std::make_unique<store::WriterThreads>(config.data_dir, std::move(store.log),
                                                   std::move(store.state), std::move(wake), space_);
  reader_ = std::make_unique<store::ReaderThread>(
      config.data_dir + "/" + record, [this] { loop_.post([this] { drain_reader(*reader_); }); });
  sql_reader_ = std::make_unique<store::ReaderThread>(
      config.data_dir + "/" + record,
      [this] { loop_.post([this] { drain_reader(*sql_reader_); }); },
      [this] { writer_->await_checkpoint(); });
  space_->on_change([this] { loop_.post([this] { follow_space(); }); });
  follow_space();
  watch_ = std::make_unique<DiskWatch>(config.data_dir, record, space_, [this](std::string what) {
    loop_.post([this, what] { end_replaced(what); });
  });
  dial_members(config);
  if (!config.join.empty()) join(config);
  loop_.set_turn_end([this] { return end_turn(); });
}

void Driver::join(const Config& config) {
  if (node_.replica().founding() == base::FoundingState::kFounded) return;  // it did so before
  if (!config.cannot_join.empty()) end_refused(config.cannot_join);
  log_info("asking a living cell to take this node in as a learner");
  joiner_ = std::make_unique<Joiner>(
      loop_.port(), *gate_,
      Joiner::Self{config.id, node_.hello().incarnation, config.advertise, config.level,
                   config.given_out},
      config.join, [this](const base::Config& cell) { node_.on_joined(cell, event(), fx_); });
}

void Driver::dial_members(const Config& config) {
  const paxos::Replica& replica = node_.replica();
  dialled_ = replica.contacts_version();
  const bool is_founded = replica.founding() == base::FoundingState::kFounded;
  peers_.set_members(is_founded ? replica.config().members : config.cluster);
  // Where all have moved at once nobody is where the cell knows him, and it can't be told.
  peers_.also_try(config.cluster);
}

Driver::~Driver() {
  loop_.set_turn_end(nullptr);
  space_->on_change(nullptr);
  timer_->close();
  peers_.set_members({});  // hangs up, so that the others notice before the writers have finished
}

// -- events ---------------------------------------------------------------------------------------

base::Instant Driver::event() {
  fed_ = true;
  return call_stats().at(rpc::boottime_now());
}

void Driver::command(node::ClientRef ref, locks::Command command) {
  node_.on_command(ref, std::move(command), event(), fx_);
}

void Driver::renew(node::ClientRef ref, node::RenewRequest request) {
  node_.on_renew(ref, std::move(request), event(), fx_);
}

void Driver::disconnected(uint64_t connection) {
  node_.on_disconnected(connection, event(), fx_);
}

void Driver::read(node::ClientRef ref) {
  node_.on_read(ref, event(), fx_);
}

void Driver::read_here(node::ClientRef ref) {
  node_.on_read_here(ref, event(), fx_);
}

void Driver::admin(node::ClientRef ref, node::AdminRequest request) {
  node_.on_admin(ref, std::move(request), event(), fx_);
}

void Driver::drop(node::ClientRef ref) {
  if (calls_.take(ref) != nullptr) node_.on_dropped(ref);
}

uint64_t Driver::ask_record(store::StateQuestion question,
                            std::function<void(store::StateAnswer&&)> answered) {
  if (asked_.size() >= kMaxRecordReads) return 0;
  asked_.emplace(++last_asked_, std::move(answered));
  const base::Slot applied = node_.table().meta().applied;
  // Whoever asks by SQL wants to see what he has just done. Events that are asked for here are old.
  if (std::holds_alternative<store::SqlQuery>(question)) {
    unasked_.push_back({last_asked_, applied, std::move(question)});
    node_.record_soon(applied);
    event();
    ask_waiting();
  } else {
    reader_->ask(last_asked_, std::move(question));
  }
  return last_asked_;
}

// Puts the questions for which enough is recorded by now.
void Driver::ask_waiting() {
  std::erase_if(unasked_, [this](RecordQuestion& waiting) {
    if (node_.recorded() < waiting.at_least) return false;
    sql_reader_->ask(waiting.name, std::move(waiting.question));
    return true;
  });
}

void Driver::forget_record(uint64_t name) {
  if (asked_.erase(name) == 0) return;
  std::erase_if(unasked_, [name](const RecordQuestion& waiting) { return waiting.name == name; });
  reader_->forget(name);
  sql_reader_->forget(name);
}

void Driver::drain_reader(store::ReaderThread& reader) {
  for (store::ReaderThread::Answered& answered : reader.drain()) {
    auto waiting = asked_.extract(answered.id);
    if (!waiting.empty()) waiting.mapped()(std::move(answered.answer));
  }
}

std::optional<paxos::Refusal> Driver::on_hello(const paxos::Hello& peer) {
  return node_.on_hello(peer, event(), fx_);
}

void Driver::on_refused(base::NodeId by, const paxos::Refusal& refusal) {
  node_.on_refused(by, refusal, event(), fx_);
}

void Driver::on_message(base::NodeId from, paxos::Message message) {
  node_.on_message(from, std::move(message), event(), fx_);
}

void Driver::on_peer_lost(base::NodeId peer) {
  node_.on_peer_lost(peer, event(), fx_);
}

void Driver::drain_writer() {
  store::Finished finished = writer_->drain();
  if (finished.failed) {
    // P11: nothing may be answered any more, and nothing retried.
    log_error("the disk failed: ending at once", {{"reason", *finished.failed}});
    end_process(kExitIo);
  }
  base::Instant now = event();
  if (finished.written) node_.on_written(finished.written, now, fx_);
  if (finished.recorded) {
    const FreedAtOnce freed;
    finished.spent_state.clear();
    node_.on_recorded(finished.recorded, now, fx_);
    note_cell_time(loop_.uv(), data_dir_,
                   {node_.table().config().cell, finished.recorded, node_.cell_time_ms(now)});
  }
  if (!waiting_readers_.empty()) ask_for_snapshots();
  if (!unasked_.empty()) ask_waiting();
  for (store::LogReadResult& read : finished.reads) {
    node_.on_log_read(read.id, std::move(read.entries), now, fx_);
  }
  drain_damage(finished, now);
  drain_snapshots(finished, now);
  drain_verification(finished);
  tell_slow_disk(finished.last_fsync_us);
}

void Driver::drain_snapshots(store::Finished& finished, base::Instant now) {
  for (store::SnapshotReadResult& read : finished.snapshot_reads) {
    if (!read.peer) {
      if (read.part.id != 0 && read.part.end() == read.part.total_bytes) note_backup(data_dir_);
      snapshot_readers_.front().fulfiller->fulfill(std::move(read.part));
      snapshot_readers_.pop_front();
      continue;
    }
    node_.on_snapshot_read(read.peer, read.asked, std::move(read.part), now, fx_);
  }
  for (const store::SnapshotStored& stored : finished.snapshot_stored) {
    node_.on_snapshot_stored(stored.id, stored.upto, now, fx_);
  }
  if (!finished.snapshot_checked) return;
  store::SnapshotChecked& checked = *finished.snapshot_checked;
  if (checked.refused) {
    node_.on_snapshot_refused(checked.id, *checked.refused, now, fx_);
  } else {
    node_.on_snapshot_checked({checked.id, std::move(checked.file), std::move(*loaded_)}, now, fx_);
  }
  loaded_.reset();
}

kj::Promise<base::SnapshotPart> Driver::read_snapshot(base::SnapshotId asked, uint64_t offset,
                                                      size_t max_bytes, base::Slot at_least) {
  if (snapshot_readers_.size() + waiting_readers_.size() >= kMaxSnapshotReaders) {
    return base::SnapshotPart{};
  }
  auto paf = kj::newPromiseAndFulfiller<base::SnapshotPart>();
  if (asked == 0 && !at_least) at_least = node_.table().meta().applied;
  waiting_readers_.push_back({kj::mv(paf.fulfiller), asked, offset, max_bytes, at_least});
  if (asked == 0) node_.record_soon(at_least);
  event();
  ask_for_snapshots();
  return kj::mv(paf.promise);
}

// The writer, on behalf of those for whom everything is recorded.
void Driver::ask_for_snapshots() {
  std::vector<SnapshotReader> still_waiting;
  for (SnapshotReader& reader : waiting_readers_) {
    if (reader.asked == 0 && node_.recorded() < reader.at_least) {
      still_waiting.push_back(std::move(reader));
      continue;
    }
    writer_->read_snapshot({}, reader.asked, reader.offset, reader.max_bytes, reader.at_least);
    snapshot_readers_.push_back(std::move(reader));
  }
  waiting_readers_ = std::move(still_waiting);
}

std::variant<base::Slot, base::Error> Driver::propose_barrier() {
  return node_.propose_barrier(event(), fx_);
}

void Driver::verify() {
  if (verifying_ != 0) return;
  verifying_ = 2;
  verification_.damage.clear();
  writer_->verify(node_.recorded());
}

void Driver::drain_damage(const store::Finished& finished, base::Instant now) {
  for (const base::Slot slot : finished.damaged) {
    ++verification_.damaged;
    log_error("a row of the log is damaged, and not used", {{"slot", std::to_string(slot.value)}});
    node_.on_log_damaged(slot, now, fx_);
  }
}

void Driver::drain_verification(store::Finished& finished) {
  if (finished.compared) {
    verification_.digest_slot = finished.compared->slot;
    verification_.digest = finished.compared->digest;
  }
  for (store::Verified& verified : finished.verified) {
    if (verified.damage) {
      log_error("a database is damaged", {{"database", verified.of_state ? "state.db" : "log.db"},
                                          {"reason", *verified.damage}});
      verification_.damage = std::move(*verified.damage);
      if (verified.of_state) {
        ++verification_.damaged;
        node_.on_record_damaged();
        if (!others_vote(node_.replica().config(), node_.hello().node)) {
          log_error(
              "no other node votes, so nobody can mend the record: this one goes on, but won't "
              "start again. Restore a backup");
        } else if (mend_at_ == base::kNever) {
          mend_at_ = rpc::boottime_now() + kMendAfter;
        }
      }
    }
    if (--verifying_ == 0) ++verification_.finished;
  }
}

// Begins a look at everything when it is due, and the mending of what one found.
void Driver::look_for_damage(base::Instant now) {
  if (now >= scrub_at_) {
    scrub_at_ = now + scrub_interval_;
    verify();
  }
  if (now < mend_at_) return;
  if (node_.replica().may_lose_record()) {
    mend_at_ = base::kNever;
    return on_mendable_();
  }
  mend_at_ = now + kMendAfter;
  if (const auto held_back = unmended_.admit("record", now)) {
    log_warn(
        "the damaged record isn't mended yet: too few of the other nodes are up with a whole one",
        {{"again", std::to_string(*held_back)}});
  }
}

// The state as of a barrier, as state.db says it: digested beside the writer.
void Driver::carry_out_comparison() {
  if (!fx_.compare) return;
  writer_->compare_state(*fx_.compare, [](store::StateDb& view) {
    return locks::digest_of_pieces(
        [&view](const locks::TakePiece& take) { view.read_pieces(take); });
  });
}

void Driver::carry_out_snapshots() {
  for (const paxos::SnapshotRead& read : fx_.paxos.snapshot_reads) {
    writer_->read_snapshot(read.peer, read.id, read.offset, read.max_bytes, read.at_least);
  }
  for (base::SnapshotPart& part : fx_.paxos.snapshot_writes) {
    writer_->write_snapshot(std::move(part));
  }
  if (fx_.paxos.snapshot_check) {
    // A million leases take a second to load: on the writer's thread, while this one goes on.
    loaded_ = std::make_shared<locks::LockTable>();
    auto load = [table = loaded_](base::StateRows rows) { return table->restore(std::move(rows)); };
    writer_->check_snapshot(fx_.paxos.snapshot_check->id, std::move(load));
  }
  if (fx_.state_file) {
    // Before the old one is removed.
    reader_->use(data_dir_ + "/" + *fx_.state_file);
    sql_reader_->use(data_dir_ + "/" + *fx_.state_file);
    watch_->use(*fx_.state_file);
    writer_->switch_state();
  }
}

// -- the turn's end -------------------------------------------------------------------------------

bool Driver::end_turn() {
  base::Instant now = rpc::boottime_now();
  // Last of all: after a stall, what lay in the sockets has been handled by now (L4).
  look_for_damage(now);
  for (const base::NodeId peer : peers_.server().slow_senders(now, heartbeat_)) {
    node_.on_receiving(peer, now, fx_);
    fed_ = true;
  }
  if (now >= node_.next_tick()) {
    node_.on_tick(now, fx_);
    fed_ = true;
  }
  bool answered = false;
  if (fed_) {
    fed_ = false;
    finish_node(now);
    answered = carry_out();
  }
  answered |= event_polls_.look(node_.table(), now);
  answered |= answers().run(loop_.port().polls());
  timer_->arm(answers().is_behind() ? now : std::min({node_.next_tick(), scrub_at_, mend_at_}),
              now);
  return answered;
}

void Driver::finish_node(base::Instant now) {
  const base::Slot before = node_.table().meta().applied;
  base::Instant began = now;
  node_.finish_turn(now, node::WallClock{wall_clock_ms()}, fx_, [this, &began] {
    tell_peers_and_disk();
    if (node_.replica().chosen_upto() > node_.table().meta().applied) began = rpc::boottime_now();
  });
  const bool has_applied = node_.table().meta().applied != before;
  if (!has_applied && fx_.renewals.empty() && fx_.reads.empty()) return;
  // The moment of all answers of this turn, too.
  const base::Instant done = call_stats().at(rpc::boottime_now());
  if (has_applied) apply_us_.add(static_cast<uint64_t>((done - began).ns) / 1000);
}

bool Driver::carry_out() {
  tell_notices();
  tell_peers_and_disk();
  carry_out_snapshots();  // before what is recorded in the new state file
  if (fx_.record) writer_->write_state(std::move(*fx_.record));
  carry_out_comparison();
  for (const paxos::LogRead& read : fx_.paxos.reads) {
    writer_->read_log(read.id, read.from, read.to, read.max_bytes);
  }
  if (fx_.paxos.fatal) end_refused(*fx_.paxos.fatal);
  if (fx_.paxos.found_above) on_found_above_(std::move(*fx_.paxos.found_above));
  tell_role();
  tell_founding();
  follow_members();
  bool answered = answer_calls();
  fx_.clear();
  return answered;
}

void Driver::follow_members() {
  const paxos::Replica& replica = node_.replica();
  // A node that joins says hello as a member once that is durable: before, it would be refused.
  const bool joining = joiner_ && replica.founding() != base::FoundingState::kFounded;
  if (replica.contacts_version() == dialled_ || joining) return;
  joiner_.reset();
  dialled_ = replica.contacts_version();
  peers_.set_members(replica.contacts());
}

// Peers first, on the wire: a commit waits for them longer than for this disk, whose thread, once
// it is woken, may take the processor from this one.
void Driver::tell_peers_and_disk() {
  for (paxos::Outgoing& outgoing : fx_.paxos.messages) {
    peers_.send(outgoing.to, std::move(outgoing.message));
  }
  fx_.paxos.messages.clear();
  peers_.flush();
  for (base::LogWrite& write : fx_.paxos.writes) writer_->write_log(std::move(write));
  fx_.paxos.writes.clear();
}

bool Driver::answer_calls() {
  for (const node::CommandReply& reply : fx_.replies) {
    if (Call* call = calls_.take(reply.ref)) call->on_reply(reply);
  }
  for (const node::RenewReply& reply : fx_.renewals) {
    if (Call* call = calls_.take(reply.ref)) call->on_reply(reply);
  }
  for (const node::ReadReply& reply : fx_.reads) {
    if (Call* call = calls_.take(reply.ref)) call->on_reply(reply);
  }
  for (const node::AdminReply& reply : fx_.admin) {
    if (Call* call = calls_.take(reply.ref)) call->on_reply(reply);
  }
  return !fx_.replies.empty() || !fx_.renewals.empty() || !fx_.reads.empty();
}

void Driver::end_refused(const std::string& reason) {
  log_error("this node can't go on", {{"reason", reason}});
  sql_reader_.reset();  // which waits for the writer
  writer_.reset();      // finishes what is queued: that the disk is lost must be on it
  end_process(kExitConfig);
}

void Driver::end_replaced(const std::string& what) {
  log_error("the data directory isn't the one that this node opened: ending at once",
            {{"reason", what +
                            "; put back the files that were there, with all that belongs to "
                            "them, else " +
                            store::kReplaceAdvice}});
  end_process(kExitConfig);
}

// -- what people are told -------------------------------------------------------------------------

std::string Driver::why_away(base::NodeId member) const {
  for (const paxos::Replica::PeerView& peer : node_.replica().peers()) {
    if (peer.node == member && !peer.refusal.empty()) return "refused: " + peer.refusal;
  }
  return peers_.trouble_with(member);
}

std::vector<base::NodeId> Driver::members_without_required_tls() const {
  std::vector<base::NodeId> members = NodeAccess::members_without_required_tls();
  std::erase_if(members, [this](base::NodeId id) {
    return (id == hello().node ? gate_->mode() : peers_.tls_of(id)) == rpc::TlsMode::kRequired;
  });
  return members;
}

void Driver::follow_space() {
  node_.on_space(disk_.tell_space(), event());
}

void Driver::tell_notices() {
  for (const paxos::Notice& notice : fx_.paxos.notices) {
    using Level = paxos::Notice::Level;
    log(notice.level == Level::kInfo      ? LogLevel::kInfo
        : notice.level == Level::kWarning ? LogLevel::kWarn
                                          : LogLevel::kError,
        notice.text);
  }
}

// Every ballot in which somebody leads is a change, also if it is the same node anew: it was felt.
void Driver::count_leader() {
  const paxos::Replica& replica = node_.replica();
  if (!replica.leader() || replica.ballot() == last_led_) return;
  last_led_ = replica.ballot();
  ++leader_changes_;
}

void Driver::tell_role() {
  if (!fx_.stepped_down && !fx_.paxos.role_changed && !fx_.became_active) return;
  count_leader();
  const paxos::Replica& replica = node_.replica();
  std::string ballot = ballot_text(replica.ballot());
  if (fx_.stepped_down) log_warn("no longer leading", {{"ballot", ballot}});
  if (fx_.paxos.role_changed) {
    std::string role =
        fmt::format("{} {} {}", paxos::role_name(replica.role()), ballot, replica.leader().value);
    if (role != told_role_) {
      told_role_ = std::move(role);
      log_info("role", {{"role", paxos::role_name(replica.role())},
                        {"ballot", ballot},
                        {"leader", std::to_string(replica.leader().value)}});
    }
  }
  if (fx_.became_active) {
    log_info("leading", {{"ballot", ballot},
                         {"applied", std::to_string(node_.table().meta().applied.value)},
                         {"leases", std::to_string(node_.table().counts().leases)}});
  }
}

void Driver::tell_founding() {
  if (told_founded_) return;
  const paxos::Replica& replica = node_.replica();
  if (replica.founding() == base::FoundingState::kFounded) {
    told_founded_ = true;
    log_info("member of a founded cell",
             {{"cell", fmt::format("{:016x}", replica.config().cell.value)},
              {"members", members_text(replica.config().members)}});
    return;
  }
  std::string waiting_for = replica.waiting_for();
  if (waiting_for.empty() || waiting_for == told_waiting_for_) return;
  const std::string what = joiner_ ? "joining a cell" : "founding the cell";
  log_info(what + ": waiting", {{"for", waiting_for}});
  told_waiting_for_ = std::move(waiting_for);
}

void Driver::tell_slow_disk(uint64_t fsync_us) {
  disk_.wrote(fsync_us, rpc::boottime_now());
  if (fsync_us < kSlowFsyncUs) return;
  if (auto held_back = slow_disk_.admit("fsync", rpc::boottime_now())) {
    log_warn("the disk is slow", {{"transaction_ms", std::to_string(fsync_us / 1000)},
                                  {"again", std::to_string(*held_back)}});
  }
}

}  // namespace holdfast::daemon

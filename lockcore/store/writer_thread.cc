#include "lockcore/store/writer_thread.h"

#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <exception>
#include <future>
#include <iterator>
#include <mutex>
#include <span>
#include <thread>
#include <utility>

#include "lockcore/store/state_keeper.h"

namespace holdfast::store {
namespace {

using Clock = std::chrono::steady_clock;

// log.db's WAL is copied back when nothing waits, at the latest at LogDb::kWalBytes: a checkpoint
// holds up commits for as long as it takes to write that much. Even an idle checkpoint delays a
// commit that arrives during it, so fewer than one commit in a hundred should be followed by one.
constexpr uint64_t kIdleCheckpointBytes = LogDb::kWalBytes / 2;
constexpr auto kIdleTime = std::chrono::milliseconds(50);
constexpr uint64_t kClosingBytes = 64 * 1024 * 1024;  // of state.db's WAL
// While rows of the log are looked at: between two slices, none of which holds up a commit by much.
constexpr auto kVerifyPause = std::chrono::milliseconds(1);
// A write to state.db stops yielding the processor at this age. On a busy host each yield costs a
// whole time slice, so a large write would starve, and be reported as a stalled disk.
constexpr auto kLongestYielding = std::chrono::seconds(1);

struct LogRead {
  uint64_t id = 0;
  base::Slot from;
  base::Slot to;
  size_t max_bytes = 0;
};

struct LogWork {
  std::vector<base::LogWrite> writes;
  std::vector<LogRead> reads;
  std::optional<base::Slot> verify_through;

  bool empty() const { return writes.empty() && reads.empty() && !verify_through; }
  void clear() {
    writes.clear();
    reads.clear();
    verify_through.reset();
  }
};

struct StateWork {
  std::vector<std::function<void()>> tasks;  // in order

  bool empty() const { return tasks.empty(); }
  void clear() { tasks.clear(); }
};

struct CheckWork {
  std::function<void()> compare, verify;

  bool empty() const { return !compare && !verify; }
};

// What one thread is to do. take() hands over all that came since the last time.
template <class Work>
class Queue {
 public:
  template <class Add>
  void push(Add add) {
    change([&] { add(work_); });
  }
  void close() {
    change([&] { closed_ = true; });
  }
  bool is_idle() {
    const std::lock_guard lock(mutex_);
    return !closed_ && work_.empty();
  }
  enum class Taken { kWork, kIdle, kClosed };
  // Swaps the queued work into `work`, which must be empty: both sides keep their buffers. Waits
  // for it, if `patience` isn't 0 no longer than that.
  Taken take(Work& work, std::chrono::milliseconds patience) {
    std::unique_lock lock(mutex_);
    const auto is_needed = [this] { return closed_ || !work_.empty(); };
    if (patience == patience.zero()) {
      changed_.wait(lock, is_needed);
    } else {
      changed_.wait_for(lock, patience, is_needed);
    }
    if (work_.empty()) return closed_ ? Taken::kClosed : Taken::kIdle;
    std::swap(work, work_);  // a queue that is closed is finished first
    return Taken::kWork;
  }

 private:
  template <class Change>
  void change(Change change) {
    {
      const std::lock_guard lock(mutex_);
      change();
    }
    changed_.notify_one();
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  Work work_;
  bool closed_ = false;
};

// The vector itself was made by the other thread too, so it goes back as it is.
template <class Write>
void give_back(std::vector<Write>& writes, std::vector<Write>& spent) {
  if (spent.empty()) {
    spent.swap(writes);
  } else {
    std::move(writes.begin(), writes.end(), std::back_inserter(spent));
  }
}

// What the threads report, and the one wake per drain().
class Outbox {
 public:
  explicit Outbox(std::function<void()> wake) : wake_(std::move(wake)) {}

  // P11: once anything failed, nothing more is reported as written.
  template <class Add>
  void report(Add add) {
    bool must_wake = false;
    {
      const std::lock_guard lock(mutex_);
      if (has_failed_) return;
      add(finished_);
      has_failed_ = finished_.failed.has_value();
      must_wake = !std::exchange(is_woken_, true);
    }
    if (must_wake) wake_();
  }
  Finished drain() {
    const std::lock_guard lock(mutex_);
    is_woken_ = false;
    return std::exchange(finished_, {});
  }
  // A copy of what is changed while reporting alone.
  template <class T>
  T copy(const T& value) {
    const std::lock_guard lock(mutex_);
    return value;
  }

 private:
  const std::function<void()> wake_;
  std::mutex mutex_;
  Finished finished_;
  bool is_woken_ = false;  // woken since the last drain
  bool has_failed_ = false;
};

}  // namespace

struct WriterThreads::Impl {
  Impl(const std::string& dir, std::unique_ptr<LogDb> log_db, std::unique_ptr<StateDb> state_db,
       std::function<void()> wake, std::shared_ptr<SpaceReserve> reserve, FileSystem& files)
      : log(std::move(log_db)), space(std::move(reserve)), outbox(std::move(wake)) {
    keeper.emplace(files, dir, log->incarnation(), log->state_file(), std::move(state_db));
    StateDb* const state = &keeper->state();
    log_bytes = log->bytes();
    state_bytes = state->bytes();
    history_events = state->events();
    if (space) space->set_record(state->use());
    log_thread = std::thread([this] { guarded([this] { serve_log(); }); });
    state_thread = std::thread([this] { guarded([this] { serve_state(); }); });
    check_thread = std::thread([this] { guarded([this] { serve_checks(); }); });
  }

  ~Impl() {
    stops = true;
    check_queue.close();
    check_thread.join();
    log_queue.close();
    state_queue.close();
    log_thread.join();
    state_thread.join();
  }

  // A thread that fails reports why and ends; nothing is retried (P11).
  template <class Serve>
  void guarded(Serve serve) {
    try {
      serve();
    } catch (const std::exception& error) {
      outbox.report([&](Finished& finished) { finished.failed = error.what(); });
    }
  }

  void serve_log() {
    using Taken = Queue<LogWork>::Taken;
    LogWork work;
    for (;;) {
      const bool wants_checkpoint = log->wal_bytes() >= kIdleCheckpointBytes;
      const auto patience = verify_through     ? kVerifyPause
                            : wants_checkpoint ? kIdleTime
                                               : kIdleTime.zero();
      const Taken taken = log_queue.take(work, patience);
      if (taken == Taken::kClosed) return log->close();
      if (taken == Taken::kWork) do_log_work(work);
      if (verify_through) {
        verify_some();
        if (log->wal_bytes() < LogDb::kWalBytes) continue;
      }
      if (taken != Taken::kIdle && log->wal_bytes() < LogDb::kWalBytes) continue;
      log->checkpoint();
      // Not after each transaction: since Linux 6.13 a file whose times were looked at has its
      // inode changed by the next write, and with that fdatasync writes one block more.
      log_bytes = log->bytes();
      if (taken == Taken::kIdle) begin_wal_if_idle();
    }
  }

  // Nothing depends on this write, so it must not delay one that arrived during the checkpoint. Nor
  // may it terminate the node (P11) by filling the disk, where even overwriting can need space.
  void begin_wal_if_idle() {
    const bool is_short = space && space->space().is_short;
    if (!is_short && log_queue.is_idle()) log->begin_wal();
  }

  void do_log_work(LogWork& work) {
    if (!work.writes.empty()) {
      if (space) tell_accepted(work.writes);
      const auto start = Clock::now();
      log->write(work.writes);
      const auto took =
          std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - start).count();
      outbox.report([&](Finished& finished) {
        finished.written = work.writes.back().id;
        finished.last_fsync_us = static_cast<uint64_t>(took);
        log_us.add(finished.last_fsync_us);
        give_back(work.writes, finished.spent_log);
      });
    }
    for (const LogRead& read : work.reads) {
      std::optional<base::Slot> damaged;
      LogReadResult result{read.id, log->read(read.from, read.to, read.max_bytes, &damaged)};
      outbox.report([&](Finished& finished) {
        finished.reads.push_back(std::move(result));
        if (damaged) finished.damaged.push_back(*damaged);
      });
    }
    if (work.verify_through) {
      verify_next = {};
      log_damage.reset();
      verify_through = work.verify_through;
    }
    work.clear();
  }

  void verify_some() {
    const LogDb::VerifiedSlice slice = log->verify_slice(verify_next, *verify_through);
    verify_next = slice.next;
    if (!log_damage) log_damage = slice.damage;
    if (slice.damaged) {
      outbox.report([&](Finished& finished) { finished.damaged.push_back(*slice.damaged); });
    }
    const bool goes_on = slice.damaged || (!slice.damage && !slice.is_last);
    if (goes_on) return;
    verify_through.reset();
    report_verified({false, log_damage});
  }

  void serve_state() {
    StateWork work;
    while (state_queue.take(work, std::chrono::milliseconds::zero()) ==
           Queue<StateWork>::Taken::kWork) {
      for (const auto& task : work.tasks) task();
      work.clear();
      keeper->checkpoint_if_due(space && space->space().is_short);
      state_bytes = keeper->state().bytes();
      history_events = keeper->state().events();
      if (space) space->set_record(keeper->state().use());
    }
    check_queue.push([](CheckWork& unbegun) { unbegun = {}; });  // their views hold pages back
    // So that the file alone has it all, for people too. What is longer would hold up a stop.
    if (keeper->state().wal_bytes() <= kClosingBytes) keeper->state().checkpoint();
  }

  // -- what the state thread does ----------------------------------------------------------------
  void write_state(base::StateWrite& write, Clock::time_point queued_at) {
    StateDb& state = keeper->state();
    state.yield_until(queued_at + kLongestYielding);
    const SpaceReserve::Space room = space ? space->space() : SpaceReserve::Space{};
    keeper->checkpoint_if_due(room.is_short);  // writes that queued up must not add up in the WAL
    if (room.is_short) state.shrink_history(share_of_disk(room.size));
    state.write(write);
    if (space) space->recorded(write.meta.applied, state.use());
    outbox.report([&](Finished& finished) {
      finished.recorded = write.meta.applied;
      finished.spent_state.push_back(std::move(write));
    });
  }
  void read_snapshot(base::NodeId peer, base::SnapshotId asked, uint64_t offset, size_t max_bytes,
                     base::Slot at_least) {
    SnapshotReadResult result{peer, asked, keeper->read(asked, offset, max_bytes, at_least)};
    outbox.report(
        [&](Finished& finished) { finished.snapshot_reads.push_back(std::move(result)); });
  }
  void write_snapshot(const base::SnapshotPart& part) {
    if (part.offset == 0 && space && !space->has_room_for(part.total_bytes)) {
      const std::string bytes = std::to_string(part.total_bytes);
      outbox.report([&](Finished& finished) {
        finished.snapshot_checked = {
            part.id, {}, "the disk has no room for its " + bytes + " bytes"};
      });
      return;
    }
    const std::optional<uint64_t> upto = keeper->write(part);
    if (!upto) return;
    outbox.report([&](Finished& finished) {
      finished.snapshot_stored.push_back({part.id, *upto});
    });
  }
  void check_snapshot(base::SnapshotId id, const LoadRows& load) {
    SnapshotChecked checked = keeper->check(id, load);
    outbox.report([&](Finished& finished) { finished.snapshot_checked = std::move(checked); });
  }

  // -- checks: the state thread takes the view, so that it is of one known slot -------------------
  using Check = std::function<void(StateDb* view, std::optional<std::string> damage)>;
  void begin_check(std::function<void()> CheckWork::*kind, const Check& check) {
    keeper->checkpoint_if_due();
    std::shared_ptr<StateDb> view;
    try {
      view = keeper->state().view(stops);
    } catch (const StoreError& error) {
      if (error.kind != StoreError::Kind::kDamaged) throw;
      return check(nullptr, error.what());
    }
    check_queue.push([&](CheckWork& work) {
      work.*kind = [view = std::move(view), check] { check(view.get(), view->verify()); };
    });
  }
  void serve_checks() {
    constexpr int kNiceness = 5;
    setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + kNiceness);  // of this thread
    for (CheckWork work; check_queue.take(work, {}) == Queue<CheckWork>::Taken::kWork; work = {}) {
      try {
        if (work.compare) std::exchange(work.compare, nullptr)();
        if (work.verify) work.verify();
      } catch (const StoreError&) {
        if (!stops) throw;
      }
    }
  }
  void report_verified(Verified verified) {
    outbox.report([&](Finished& finished) { finished.verified.push_back(std::move(verified)); });
  }

  template <class Task>
  void queue_state(Task task) {
    state_queue.push([&](StateWork& work) { work.tasks.emplace_back(std::move(task)); });
  }

  void tell_accepted(const std::vector<base::LogWrite>& writes) {
    base::Slot through;
    uint64_t bytes = 0;
    for (const base::LogWrite& write : writes) {
      for (const base::Entry& entry : write.entries) {
        through = std::max(through, entry.slot);
        bytes += entry.bytes();
      }
    }
    space->accept(through, bytes);
  }

  // Used by log_thread only.
  const std::unique_ptr<LogDb> log;
  std::optional<base::Slot> verify_through;  // while its rows are looked at
  base::Slot verify_next;
  std::optional<std::string> log_damage;      // that it has found so far
  std::optional<StateKeeper> keeper;          // used by state_thread only
  const std::shared_ptr<SpaceReserve> space;  // may be null
  Outbox outbox;
  base::Histogram log_us;  // under the outbox's lock
  Queue<LogWork> log_queue;
  Queue<StateWork> state_queue;
  std::atomic<bool> stops{false};
  Queue<CheckWork> check_queue;
  std::atomic<uint64_t> log_bytes{0};
  std::atomic<uint64_t> state_bytes{0};
  std::atomic<uint64_t> history_events{0};
  std::thread log_thread;
  std::thread state_thread;
  std::thread check_thread;
};

WriterThreads::WriterThreads(const std::string& dir, std::unique_ptr<LogDb> log,
                             std::unique_ptr<StateDb> state, std::function<void()> wake,
                             std::shared_ptr<SpaceReserve> space, FileSystem& files)
    : impl_(std::make_unique<Impl>(dir, std::move(log), std::move(state), std::move(wake),
                                   std::move(space), files)) {}

WriterThreads::~WriterThreads() = default;

void WriterThreads::write_log(base::LogWrite write) {
  impl_->log_queue.push([&](LogWork& work) { work.writes.push_back(std::move(write)); });
}

void WriterThreads::read_log(uint64_t id, base::Slot from, base::Slot to, size_t max_bytes) {
  impl_->log_queue.push([&](LogWork& work) { work.reads.push_back({id, from, to, max_bytes}); });
}

void WriterThreads::write_state(base::StateWrite write) {
  impl_->queue_state([impl = impl_.get(), write = std::move(write),
                      queued_at = Clock::now()]() mutable { impl->write_state(write, queued_at); });
}

void WriterThreads::run_after_record(std::function<void()> task) {
  impl_->queue_state(std::move(task));
}

void WriterThreads::read_snapshot(base::NodeId peer, base::SnapshotId asked, uint64_t offset,
                                  size_t max_bytes, base::Slot at_least) {
  impl_->queue_state([impl = impl_.get(), peer, asked, offset, max_bytes, at_least] {
    impl->read_snapshot(peer, asked, offset, max_bytes, at_least);
  });
}

void WriterThreads::write_snapshot(base::SnapshotPart part) {
  impl_->queue_state([impl = impl_.get(), part = std::move(part)] { impl->write_snapshot(part); });
}

void WriterThreads::check_snapshot(base::SnapshotId id, LoadRows load) {
  impl_->queue_state(
      [impl = impl_.get(), id, load = std::move(load)] { impl->check_snapshot(id, load); });
}

void WriterThreads::compare_state(base::Slot slot, DigestOf digest_of) {
  impl_->queue_state([impl = impl_.get(), slot, digest_of = std::move(digest_of)] {
    impl->begin_check(&CheckWork::compare, [=](StateDb* view, const auto& damage) {
      // Damage is told of by a verification, and is no digest.
      const StateCompared compared{slot, damage ? 0 : digest_of(*view)};
      impl->outbox.report([&](Finished& finished) { finished.compared = compared; });
    });
  });
}

void WriterThreads::verify(base::Slot recorded) {
  impl_->queue_state([impl = impl_.get()] {
    impl->begin_check(&CheckWork::verify, [impl](StateDb*, auto damage) {
      impl->report_verified({true, std::move(damage)});
    });
  });
  impl_->log_queue.push([recorded](LogWork& work) { work.verify_through = recorded; });
}

void WriterThreads::await_checkpoint() {
  constexpr auto kPatience = std::chrono::seconds(10);  // the thread may have failed
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> awaited = done->get_future();
  impl_->queue_state([impl = impl_.get(), done] {
    impl->keeper->checkpoint_if_due();
    done->set_value();
  });
  awaited.wait_for(kPatience);
}

void WriterThreads::switch_state() {
  impl_->queue_state([impl = impl_.get()] { impl->keeper->switch_state(); });
}

Finished WriterThreads::drain() {
  return impl_->outbox.drain();
}

uint64_t WriterThreads::log_bytes() const {
  return impl_->log_bytes;
}

uint64_t WriterThreads::state_bytes() const {
  return impl_->state_bytes;
}

uint64_t WriterThreads::history_events() const {
  return impl_->history_events;
}

base::Histogram WriterThreads::log_us() const {
  return impl_->outbox.copy(impl_->log_us);
}

}  // namespace holdfast::store

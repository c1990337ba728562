// Engine: the loop's turns, deliveries to callers, starting and ending.
#include "bindings/cpp/src/engine/engine.h"

#include <kj/common.h>
#include <kj/io.h>
#include <signal.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <optional>
#include <system_error>
#include <utility>

#include "bindings/cpp/src/core/causes.h"
#include "bindings/cpp/src/engine/at_exit.h"
#include "bindings/cpp/src/process/descriptors.h"
#include "bindings/cpp/src/process/fork.h"
#include "bindings/cpp/src/wire/transport.h"
#include "lockcore/base/assert.h"
#include "rpc/loop/fd_watcher.h"

namespace holdfast::client {

using base::Instant;

namespace {

// Its clock goes on while the machine sleeps, unlike that of libuv's timers. So a lease that ran
// out meanwhile is told lost right after waking up.
class BoottimeTimer {
 public:
  explicit BoottimeTimer(uv_loop_t& loop)
      : watcher_(loop, fd_, [this](int, int) { on_readable(); }) {
    watcher_.watch(UV_READABLE);
  }

  // An earlier instant stays, so that the many calls that end before their timeouts cost no system
  // call. But once after each firing it is put off: an idle client's answered renewal wakes nobody.
  void arm(Instant at) {
    if (at == armed_ || (at > armed_ && !std::exchange(may_put_off_, false))) return;
    armed_ = at;
    rpc::arm_timerfd(fd_, at);
  }
  bool take_firing() { return std::exchange(has_fired_, false); }

 private:
  static int create() {
    const int fd = timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC);
    if (fd < 0) throw std::system_error(errno, std::generic_category(), "timerfd_create");
    return fd;
  }

  void on_readable() {
    uint64_t expirations = 0;
    if (read(fd_, &expirations, sizeof expirations) < 0) return;
    // It may be early. Then the engine arms it anew, unless nothing waits for that instant any
    // more.
    armed_ = base::kNever;
    has_fired_ = may_put_off_ = true;
  }

  const kj::AutoCloseFd fd_{create()};
  rpc::FdWatcher watcher_;
  Instant armed_ = base::kNever;
  bool has_fired_ = false;
  bool may_put_off_ = false;
};

}  // namespace

struct Engine::Outside {
  Outside(rpc::EventLoop& loop, const LinkSetup& links)
      : transport(loop.port(), links), timer(loop.uv()) {}

  kj::PromiseFulfillerPair<void> finished = kj::newPromiseAndFulfiller<void>();
  Transport transport;
  BoottimeTimer timer;
  std::vector<Transport::Event> events;
};

Engine::Engine(Options options, uint64_t seed, LinkSetup links,
               std::optional<LogLevel> stderr_level)
    : links_(std::move(links)), log_(stderr_level), core_(std::move(options), seed) {}

Engine::~Engine() {
  if (!on_thread()) stop();
}

// -- starting and ending --------------------------------------------------------------------------

void Engine::start() {
  // Signals are the program's business, not this thread's.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  try {
    thread_ = std::thread([this] { thread_main(); });
    life_ = Life::kStarting;
  } catch (const std::system_error& error) {
    life_ = Life::kFailed;
    failure_ = std::string("this process may start no more threads (ulimit -u): ") + error.what();
  }
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

void Engine::thread_main() {
  thread_id_ = std::this_thread::get_id();
  std::string failure;
  try {
    serve();
  } catch (const kj::Exception& error) {
    failure = error.getDescription().cStr();
  } catch (const std::exception& error) {
    failure = error.what();
  }
  std::unique_ptr<Engine> self;  // destroyed last, if this thread outlived all handles
  {
    std::lock_guard lock(mutex_);
    self = std::move(self_);
    if (life_ == Life::kStarting) life_ = Life::kFailed;
    failure_ = std::move(failure);
  }
  ready_.notify_all();
  if (self != nullptr) self->thread_.detach();
}

// Throws if there is no loop to be had. Once it runs, nothing does.
void Engine::serve() {
  KJ_DEFER(note_ended(*this));
  std::optional<RoomForLoop> room(std::in_place);
  rpc::EventLoop loop;
  Outside outside(loop, links_);
  room.reset();
  const ClosedInChild inherited(descriptors_of(loop.uv()));
  outside_ = &outside;
  KJ_DEFER(outside_ = nullptr);
  loop.set_turn_end([this] { return end_turn(); });
  KJ_DEFER(loop.set_turn_end(nullptr));
  note_running(*this, &loop);
  KJ_DEFER(note_running(*this, nullptr));
  {
    std::lock_guard lock(mutex_);
    loop_ = &loop;
    life_ = Life::kRunning;
  }
  ready_.notify_all();
  outside.finished.promise.wait(loop.wait_scope());
  {
    std::lock_guard lock(mutex_);
    loop_ = nullptr;
    life_ = Life::kStopped;
  }
  // What other threads had posted just before hears that it comes too late.
  loop.port().poll();
  log_.close();
}

std::unique_lock<std::mutex> Engine::lock_if_running() {
  std::unique_lock lock(mutex_);
  if (life_ == Life::kIdle) start();
  ready_.wait(lock, [&] { return life_ != Life::kStarting; });
  if (life_ == Life::kFailed) {
    // The next call tries again.
    if (thread_.joinable()) thread_.join();
    life_ = Life::kIdle;
    throw Error(Code::resource_exhausted, "can't start the client's thread: " + failure_);
  }
  if (life_ != Life::kRunning) lock.unlock();
  return lock;
}

void Engine::post(std::function<void()> work) {
  loop_->post(std::move(work));
}

void Engine::settle(std::function<void()> settled) noexcept {
  if (on_exit_ && !stopping_) on_exit_();
  settled_ = std::move(settled);
  on_time();
}

void Engine::shut_down() {
  stopping_ = true;
  with_core([](Core& core, Instant now, Effects& fx) { core.shut_down(now, fx); });
  for (const auto& [at, alarm] : std::exchange(alarms_, {})) alarm();
}

void Engine::stop() {
  {
    std::unique_lock lock(mutex_);
    ready_.wait(lock, [&] { return life_ != Life::kStarting; });
    if (life_ == Life::kIdle || life_ == Life::kFailed) life_ = Life::kStopped;
    if (life_ == Life::kRunning) {
      life_ = Life::kStopping;
      if (!on_thread()) loop_->post([this] { shut_down(); });
    }
  }
  if (on_thread()) {
    if (!stopping_) shut_down();
    return;
  }
  std::lock_guard lock(join_mutex_);
  if (thread_.joinable()) thread_.join();
  thread_id_ = std::thread::id{};  // the next thread of this process may have the same
}

void Engine::retire(std::unique_ptr<Engine> engine) {
  if (!engine->on_thread()) return engine->stop();
  Engine& own = *engine;
  {
    std::lock_guard lock(own.mutex_);
    own.self_ = std::move(engine);
  }
  own.stop();
}

// -- the loop -------------------------------------------------------------------------------------

bool Engine::end_turn() {
  outside_->transport.note_progress();
  const bool has_fired = outside_->timer.take_firing();
  if (!outside_->transport.has_events() && !has_fired) return false;
  // Answers first: a thread that was kept from running must not take its own delay for the leader's
  // silence. On a crowded machine its questions would delay all other clients further.
  take_events();
  if (has_fired) on_time();
  return true;
}

void Engine::take_events() {
  outside_->transport.take_events(outside_->events);
  for (Transport::Event& event : outside_->events) {
    with_core([&](Core& core, Instant now, Effects& fx) {
      outside_->transport.deliver(event, core, now, fx);
    });
  }
}

void Engine::on_time() noexcept {
  with_core([](Core& core, Instant now, Effects& fx) { core.on_timer(now, fx); });
  while (!alarms_.empty() && alarms_.begin()->first <= rpc::boottime_now()) {
    alarms_.extract(alarms_.begin()).mapped()();
  }
  arm_timer();
}

// Always for the earliest of all, since the timer may be put off.
void Engine::arm_timer() {
  if (outside_ == nullptr) return;
  const Instant alarm = alarms_.empty() ? base::kNever : alarms_.begin()->first;
  outside_->timer.arm(std::min(core_.next_timer(), alarm));
}

void Engine::call_at(Instant at, std::function<void()> alarm) {
  alarms_.emplace(at, std::move(alarm));
  arm_timer();
}

void Engine::carry_out() {
  outside_->transport.carry_out(effects_);
  for (const Effects::LogRecord& record : effects_.log_records)
    log_.write(record.level, record.text);
  for (SessionEvent& event : effects_.session_events) deliveries_.emplace_back(std::move(event));
  for (Completion& completion : effects_.completions) {
    deliveries_.emplace_back(std::move(completion));
  }
  if (effects_.shut_down) outside_->finished.fulfiller->fulfill();
  arm_timer();
  deliver();
  if (settled_ && !stopping_ && !core_.owes()) std::exchange(settled_, nullptr)();
}

// -- deliveries -----------------------------------------------------------------------------------

// Callbacks may call the core again, which appends: one loop, never one inside the other.
void Engine::deliver() noexcept {
  if (delivering_ || deliveries_.empty()) return;
  delivering_ = true;
  const Instant began = event_time_;
  while (delivered_ < deliveries_.size()) {
    auto delivery = std::move(deliveries_[delivered_++]);
    if (auto* completion = std::get_if<Completion>(&delivery)) {
      deliver_outcome(*completion);
    } else {
      auto& event = std::get<SessionEvent>(delivery);
      auto found = sessions_.find(event.session);
      if (found == sessions_.end()) continue;
      OnSession on_event = found->second;  // a copy: callbacks may open sessions
      if (std::holds_alternative<Lost>(event.what) || std::holds_alternative<Closed>(event.what)) {
        sessions_.erase(found);
      }
      on_event(event);
    }
  }
  deliveries_.clear();
  delivered_ = 0;
  delivering_ = false;
  const Instant now = rpc::boottime_now();
  if (now - began >= kShortestPause) core_.on_slow_callback(began, now);
}

Ref Engine::expect(Done done) {
  if (free_refs_.empty()) {
    calls_.emplace_back();
    free_refs_.push_back(calls_.size());
  }
  Ref ref = free_refs_.back();
  free_refs_.pop_back();
  calls_[ref - 1] = std::move(done);
  return ref;
}

void Engine::deliver_outcome(Completion& completion) {
  const Done done = std::exchange(calls_[completion.ref - 1], nullptr);
  HF_ASSERT(done != nullptr);
  free_refs_.push_back(completion.ref);
  done(std::move(completion.outcome));
}

void Engine::watch_session(SessionId session, OnSession on_event) {
  sessions_[session] = std::move(on_event);
}

}  // namespace holdfast::client

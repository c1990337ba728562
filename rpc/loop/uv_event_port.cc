#include "rpc/loop/uv_event_port.h"

#include <kj/debug.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <thread>
#include <utility>

#include "rpc/limits.h"

namespace holdfast::rpc {

namespace {

kj::TimePoint time_point(base::Instant instant) {
  return kj::origin<kj::TimePoint>() + instant.ns * kj::NANOSECONDS;
}

kj::AutoCloseFd make_eventfd() {
  int fd = -1;
  KJ_SYSCALL(fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
  return kj::AutoCloseFd(fd);
}

}  // namespace

// -- TurnObserver ---------------------------------------------------------------------------------

TurnObserver::~TurnObserver() {
  if (index_ == kNotEnrolled) return;
  // Enrolled either for this turn's end, or for the one that is being acted on right now.
  for (auto* list : {&port_.observers_, &port_.acting_}) {
    if (index_ < list->size() && (*list)[index_] == this) (*list)[index_] = nullptr;
  }
}

void TurnObserver::enrol() {
  if (index_ != kNotEnrolled) return;
  index_ = port_.observers_.size();
  port_.observers_.push_back(this);
}

// -- UvEventPort ----------------------------------------------------------------------------------

UvEventPort::UvEventPort(uv_loop_t& loop)
    : uv_(loop),
      timer_(time_point(boottime_now())),
      scratch_(kj::heapArray<kj::byte>(kReadAheadBytes)),
      wakeup_(make_eventfd()),
      // All that is wanted is to come back from uv_run().
      wakeup_watcher_(loop, wakeup_,
                      [fd = wakeup_.get()](int, int) {
                        uint64_t signals = 0;
                        KJ_SYSCALL(read(fd, &signals, sizeof signals));
                      }),
      uv_timer_(new uv_timer_t) {
  wakeup_watcher_.watch(UV_READABLE);
  KJ_REQUIRE(uv_timer_init(&uv_, uv_timer_) == 0);
  uv_timer_->data = this;
}

UvEventPort::~UvEventPort() noexcept(false) {
  // What was posted may have ended the loop before the thread that posted it has signalled.
  while (posting_.load(std::memory_order_acquire) != 0) std::this_thread::yield();
  uv_close(reinterpret_cast<uv_handle_t*>(uv_timer_),
           [](uv_handle_t* closed) { delete reinterpret_cast<uv_timer_t*>(closed); });
}

// Not uv_async_send(): the loop's thread would wait, spinning, for the sender to have left it, and
// on one processor that is the very thread which it has just taken the processor from.
void UvEventPort::signal() const {
  const uint64_t one = 1;
  KJ_SYSCALL(write(wakeup_, &one, sizeof one));
}

void UvEventPort::post(std::function<void()> work) {
  posting_.fetch_add(1, std::memory_order_relaxed);
  KJ_DEFER(posting_.fetch_sub(1, std::memory_order_release));
  bool first = false;
  {
    std::lock_guard lock(posted_mutex_);
    first = posted_.empty();
    posted_.push_back(std::move(work));
  }
  if (!first) return;  // whoever posted the first one wakes the loop for all
  has_posted_.store(true, std::memory_order_release);
  signal();
}

void UvEventPort::wake() const {
  if (!woken_.exchange(true, std::memory_order_acq_rel)) signal();
}

bool UvEventPort::wait() {
  if (end_turn()) return woken_.exchange(false);
  const uv_run_mode mode = arm_timer();
  const bool left_over = next_running_ < running_.size();
  return run(left_over ? UV_RUN_NOWAIT : mode);
}

bool UvEventPort::poll() {
  end_turn();
  return run(UV_RUN_NOWAIT);
}

// Returns true if KJ has something to do, so that blocking would be wrong.
//
// KJ's setRunnable() can't answer that here: while a promise is being waited for, KJ reports only
// the first change to "runnable" and never the one back, so the queue itself is asked.
bool UvEventPort::end_turn() {
  if (turn_end_ && turn_end_()) return true;
  if (kj_loop_->isRunnable()) return true;
  acting_.swap(observers_);
  for (size_t i = 0; i < acting_.size(); ++i) {
    TurnObserver* observer = acting_[i];
    if (observer == nullptr) continue;
    acting_[i] = nullptr;
    observer->index_ = TurnObserver::kNotEnrolled;
    observer->on_turn_end();
  }
  acting_.clear();
  return kj_loop_->isRunnable();
}

bool UvEventPort::run(uv_run_mode mode) {
  if (polls_ > 0) {
    const int64_t us = (time_point(boottime_now()) - timer_.now()) / kj::MICROSECONDS;
    turn_us_.add(static_cast<uint64_t>(us));
    stalls_ += us >= kStallMs * 1000;
  }
  uv_run(&uv_, mode);  // its result only says whether handles are active
  ++polls_;
  advance_timer();
  run_posted();
  return woken_.exchange(false);
}

// libuv's timer is a hint that is given anew at every wait: its clock stops while the machine
// sleeps, and is slewed, and ours is not. One that fires too early costs a turn, so an armed one
// that is early enough is left alone.
//
// uv_run(ONCE) runs due timers *before* it polls, and then blocks for as long as the remaining ones
// allow: a timer that comes due between here and there would be followed by endless sleep. So the
// timer repeats until it is set anew, and what is due already is not left to it.
uv_run_mode UvEventPort::arm_timer() {
  auto next =
      timer_.timeoutToNextEvent(time_point(boottime_now()), kj::MILLISECONDS, uint64_t{1} << 31);
  KJ_IF_MAYBE (timeout_ms, next) {
    if (*timeout_ms == 0) return UV_RUN_NOWAIT;
    uv_update_time(&uv_);
    const uint64_t due = uv_now(&uv_) + *timeout_ms;
    if (timer_due_ != 0 && timer_due_ <= due) return UV_RUN_ONCE;
    timer_due_ = due;
    uv_timer_start(uv_timer_, &UvEventPort::timer_fired, *timeout_ms, 1);
  } else {
    timer_due_ = 0;
    uv_timer_stop(uv_timer_);
  }
  return UV_RUN_ONCE;
}

void UvEventPort::timer_fired(uv_timer_t* timer) {
  static_cast<UvEventPort*>(timer->data)->timer_due_ = 0;
}

void UvEventPort::advance_timer() {
  const auto now = time_point(boottime_now());
  if (now > timer_.now()) timer_.advanceTo(now);
}

void UvEventPort::run_posted() {
  // What was left over, because something before it threw, goes first.
  if (next_running_ == running_.size() && has_posted_.exchange(false)) {
    running_.clear();
    next_running_ = 0;
    std::lock_guard lock(posted_mutex_);
    running_.swap(posted_);
  }
  while (next_running_ < running_.size()) {
    auto work = std::move(running_[next_running_]);
    ++next_running_;
    work();
  }
}

// -- EventLoop ------------------------------------------------------------------------------------

EventLoop::UvLoop::UvLoop() {
  KJ_REQUIRE(uv_loop_init(&loop) == 0);
}

EventLoop::UvLoop::~UvLoop() {
  bool leaked = false;
  uv_walk(
      &loop,
      [](uv_handle_t* handle, void* found) {
        if (!uv_is_closing(handle)) *static_cast<bool*>(found) = true;
      },
      &leaked);
  // Runs the close callbacks, which free the handles, and waits for name look-ups under way.
  uv_run(&loop, leaked ? UV_RUN_NOWAIT : UV_RUN_DEFAULT);
  if (uv_loop_close(&loop) != 0) KJ_LOG(ERROR, "a handle outlived its loop");
}

EventLoop::EventLoop() : port_(uv_.loop), kj_loop_(port_), wait_scope_(kj_loop_) {
  port_.attach(kj_loop_);
}

// Cap'n Proto 0.9 detaches the calls under way, so they outlive their connections. KJ would destroy
// them after the wait scope, where a destructor that makes a promise aborts, as an RPC client's
// does.
EventLoop::~EventLoop() noexcept(false) {
  wait_scope_.cancelAllDetached();
}

}  // namespace holdfast::rpc

// Engine: the thread of a Cell: a loop that drives the core and carries out its effects.
//
// Other threads post work; everything else here runs on the engine's own thread. Callbacks of users
// run there too, outside of any event of the core, so they may make calls at once.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <unordered_map>
#include <vector>

#include "bindings/cpp/src/core/core.h"
#include "bindings/cpp/src/engine/client_log.h"
#include "bindings/cpp/src/wire/link_setup.h"
#include "rpc/loop/boottime.h"

namespace holdfast::rpc {
class EventLoop;
}

namespace holdfast::client {

class Engine {
 public:
  using Done = std::function<void(Outcome&&)>;
  using OnSession = std::function<void(const SessionEvent&)>;

  Engine(Options options, uint64_t seed, LinkSetup links = {},
         std::optional<LogLevel> stderr_level = {});
  // From another thread: shuts down, and waits for it. From its own: shuts down by itself, later;
  // use retire() then.
  ~Engine();
  Engine(const Engine&) = delete;
  Engine& operator=(const Engine&) = delete;

  // Ends the engine from wherever the last handle went.
  static void retire(std::unique_ptr<Engine> engine);
  // Shuts the core down and waits until the thread has ended. Twice is fine.
  void stop();

  ClientLog& log() { return log_; }
  bool on_thread() const { return std::this_thread::get_id() == thread_id_; }
  // Runs work(arguments...) on the engine's thread: at once if this is it, else soon. Starts the
  // thread if need be. False: the engine has stopped, and `work` will not run. Only then does the
  // caller keep the arguments. Throws Error if the system has no thread or descriptor left.
  template <class Work, class... Arguments>
  bool run(Work work, Arguments&... arguments) {
    if (on_thread()) {
      work(std::move(arguments)...);
      return true;
    }
    const std::unique_lock lock = lock_if_running();
    if (!lock) return false;
    // An exception would end the thread in silence.
    post([work = std::move(work), ... taken = std::move(arguments)]() mutable noexcept {
      work(std::move(taken)...);
    });
    return true;
  }

  // -- on the engine's thread ---------------------------------------------------------------------
  // For exit(): calls `settled` once every release and every closing is answered. Not at all if the
  // engine ends before that.
  void settle(std::function<void()> settled) noexcept;
  Ref expect(Done done);  // the ref of a call whose outcome `done` will get
  // Calls the core: event(core, now, effects); then carries the effects out.
  template <class Event>
  auto with_core(Event event) {
    Effects& fx = effects_;
    fx.clear();
    fx.wants_log = log_.has_destination();
    event_time_ = rpc::boottime_now();
    if constexpr (std::is_void_v<decltype(event(core_, base::Instant{}, fx))>) {
      event(core_, event_time_, fx);
      carry_out();
    } else {
      auto result = event(core_, event_time_, fx);
      carry_out();
      return result;
    }
  }
  Core& core() { return core_; }
  bool stopping() const { return stopping_; }                 // no further calls
  void watch_session(SessionId session, OnSession on_event);  // until it is lost or closed
  // Calls `alarm` at that instant, or when the engine begins to stop.
  void call_at(base::Instant at, std::function<void()> alarm);
  // It is called if the program ends while the engine runs, and may give back what exit() awaits.
  void set_on_exit(std::function<void()> on_exit) { on_exit_ = std::move(on_exit); }

 private:
  std::unique_lock<std::mutex> lock_if_running();
  void start();                           // under mutex_
  void post(std::function<void()> work);  // under mutex_
  void shut_down();
  void thread_main();
  void serve();
  bool end_turn();
  void take_events();
  void arm_timer();
  void on_time() noexcept;
  void carry_out();
  void deliver() noexcept;  // what a callback throws has nowhere to go
  void deliver_outcome(Completion& completion);

  // What the core's effects become on the loop. Only engine.cc needs to know KJ for it.
  struct Outside;

  const LinkSetup links_;
  ClientLog log_;
  Core core_;
  Effects effects_;
  base::Instant event_time_;    // of the core's latest event
  Outside* outside_ = nullptr;  // while the thread serves
  std::vector<Done> calls_;     // by ref - 1
  std::vector<Ref> free_refs_;
  std::unordered_map<SessionId, OnSession> sessions_;
  std::multimap<base::Instant, std::function<void()>> alarms_;
  std::function<void()> on_exit_;
  std::function<void()> settled_;  // see settle()
  std::vector<std::variant<SessionEvent, Completion>> deliveries_;
  size_t delivered_ = 0;
  bool delivering_ = false;
  bool stopping_ = false;

  // Between threads.
  std::mutex mutex_;
  std::condition_variable ready_;
  enum class Life { kIdle, kStarting, kFailed, kRunning, kStopping, kStopped } life_ = Life::kIdle;
  std::string failure_;             // why the thread could not begin
  rpc::EventLoop* loop_ = nullptr;  // while running or stopping
  std::thread thread_;
  std::mutex join_mutex_;  // two may stop at once
  std::atomic<std::thread::id> thread_id_{};
  std::unique_ptr<Engine> self_;  // set by retire() on the engine's own thread
};

}  // namespace holdfast::client

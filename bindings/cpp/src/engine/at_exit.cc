#include "bindings/cpp/src/engine/at_exit.h"

#include <atomic>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <set>

#include "bindings/cpp/src/engine/engine.h"
#include "bindings/cpp/src/process/fork.h"

namespace holdfast::client {
namespace {

struct Engines {
  std::mutex mutex;
  std::condition_variable changed;
  std::set<Engine*> running;
  std::set<Engine*> owing;  // that exit() waits for
};

// A child has none of its parent's threads.
Engines& engines() {
  static PerProcess<Engines> all;
  return all.get([] { return Engines(); });
}

void settle_all() {
  Engines& all = engines();
  std::unique_lock lock(all.mutex);
  for (Engine* engine : all.running) {
    if (engine->on_thread()) continue;
    all.owing.insert(engine);
    engine->post_when_settled([&all, engine] {
      const std::lock_guard settled(all.mutex);
      all.owing.erase(engine);
      all.changed.notify_all();
    });
  }
  all.changed.wait_for(lock, kExitPatience, [&all] { return all.owing.empty(); });
}

}  // namespace

RunningEngine::RunningEngine(Engine& engine) : engine_(engine) {
  static std::atomic<bool> is_registered{false};  // a child inherits the handler
  if (!is_registered.exchange(true)) std::atexit(settle_all);
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  all.running.insert(&engine);
}

RunningEngine::~RunningEngine() {
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  all.running.erase(&engine_);
  all.owing.erase(&engine_);
  all.changed.notify_all();
}

}  // namespace holdfast::client

#include "bindings/cpp/src/engine/at_exit.h"

#include <kj/async.h>
#include <openssl/crypto.h>

#include <condition_variable>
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

// A library is set up before the program's global objects, so this is destroyed after them.
struct AtExit {
  AtExit() {
    // OpenSSL's own exit handler would run before those objects release their locks over TLS.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
    // From 1.0 on, KJ makes the constant nodes of these promises at their first use, and destroys
    // them at exit. Made here, they outlive the engines that use them.
    const kj::Promise<void> ready = kj::READY_NOW;
    const kj::Promise<void> never = kj::NEVER_DONE;
    const kj::Promise<void> later = kj::evalLater([] {});
    const kj::Promise<void> last = kj::evalLast([] {});
  }
  ~AtExit() { settle_all(); }
};
const AtExit at_exit;

}  // namespace

RunningEngine::RunningEngine(Engine& engine) : engine_(engine) {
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

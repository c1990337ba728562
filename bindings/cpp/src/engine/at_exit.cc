#include "bindings/cpp/src/engine/at_exit.h"

#include <openssl/crypto.h>

#include <set>

#include "bindings/cpp/src/engine/capnp1_exit.h"
#include "bindings/cpp/src/process/fork.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::client {
namespace {

constexpr std::chrono::milliseconds kExitPatience{2000};

struct Engines {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<Engine*, rpc::EventLoop*> running;
  std::set<Engine*> owing;  // that exit() waits for
};

// A child has none of its parent's threads.
Engines& engines() {
  static PerProcess<Engines> all;
  return all.get([] { return Engines(); });
}

void settle_engines() {
  Engines& all = engines();
  std::unique_lock lock(all.mutex);
  std::erase_if(all.running, [](const auto& each) { return each.first->on_thread(); });
  for (const auto& [engine, loop] : all.running) {
    all.owing.insert(engine);
    const auto settled = [&all, engine = engine] {
      const std::lock_guard guard(all.mutex);
      all.owing.erase(engine);
      all.changed.notify_all();
    };
    if (loop != nullptr) loop->post([engine = engine, settled] { engine->settle(settled); });
  }
  all.changed.wait_for(lock, kExitPatience, [&all] { return all.owing.empty(); });
}

// A library is set up before the program's global objects, so this is destroyed after them.
struct AtExit {
  AtExit() {
    // OpenSSL's own exit handler would run before those objects release their locks over TLS.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
  }
  ~AtExit() {
    settle_engines();
    flush_stderr_log();
  }
};
const AtExit at_exit;

}  // namespace

void note_running(Engine& engine, rpc::EventLoop* loop) {
  capnp1_exit::note_running(loop);
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  all.running[&engine] = loop;
}

void note_ended(Engine& engine) {
  capnp1_exit::note_ended();
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  all.running.erase(&engine);
  all.owing.erase(&engine);
  all.changed.notify_all();
}

}  // namespace holdfast::client

#include "bindings/cpp/src/engine/at_exit.h"

#include <capnp/common.h>
#include <kj/async.h>
#include <openssl/crypto.h>
#include <pthread.h>

#include <array>
#include <cstdlib>
#include <set>

#include "bindings/cpp/src/process/fork.h"
#include "lockcore/base/limits.h"
#include "rpc/loop/uv_event_port.h"

namespace holdfast::client {
namespace {

constexpr std::chrono::milliseconds kExitPatience{2000};
constexpr std::chrono::milliseconds kLongestPause{200};
static_assert(kLongestPause.count() < base::kMinLeaseTtlMs / 2, "every lease outlasts the pause");

struct Engines {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<Engine*, rpc::EventLoop*> running;
  std::set<Engine*> owing;  // that exit() waits for
  bool are_paused = false;
};

// A child has none of its parent's threads.
Engines& engines() {
  static PerProcess<Engines> all;
  return all.get([] { return Engines(); });
}

void settle_and_pause() {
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
  if (CAPNP_VERSION_MAJOR < 1) return;  // see ConstantNode
  all.are_paused = true;
  for (const auto& each : all.running) {
    if (each.second) each.second->post([each] { note_running(*each.first, each.second); });
  }
  all.changed.wait_for(lock, kLongestPause / 2, [&all] { return all.running.empty(); });
}

// From 1.0 on, all of KJ's promises of one such kind share a static node. exit() destroys it, which
// only overwrites its pointer to the virtual functions. But an engine must go on while the process
// does, and would abort it by a pure virtual call. So engines pause until that pointer is put back.
struct ConstantNode {
  kj::Promise<void> promise;
  void** place = reinterpret_cast<void**>(&kj::_::PromiseNode::from(promise));
  void* functions = *place;
};
const std::array<ConstantNode, 4>* constant_nodes = nullptr;

void mend_nodes() {
  for (const ConstantNode& node : *constant_nodes) *node.place = node.functions;
}

void mend_and_resume(int, void*) {
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  mend_nodes();
  all.are_paused = false;
  all.changed.notify_all();
}

// A library is set up before the program's global objects, so this is destroyed after them.
struct AtExit {
  AtExit() {
    // OpenSSL's own exit handler would run before those objects release their locks over TLS.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
    // Before the nodes are made, so it runs after their end. atexit() would tie it to this library.
    on_exit(mend_and_resume, nullptr);
    constant_nodes = new std::array<ConstantNode, 4>{
        {{kj::READY_NOW}, {kj::NEVER_DONE}, {kj::_::yield()}, {kj::_::yieldHarder()}}};
    pthread_atfork(nullptr, nullptr, mend_nodes);  // a child may be forked before that handler runs
  }
  ~AtExit() { settle_and_pause(); }
};
const AtExit at_exit;

}  // namespace

void note_running(Engine& engine, rpc::EventLoop* loop) {
  Engines& all = engines();
  std::unique_lock lock(all.mutex);
  all.running.erase(&engine);
  all.changed.notify_all();
  if (!all.changed.wait_for(lock, kLongestPause, [&all] { return !all.are_paused; })) mend_nodes();
  all.running[&engine] = loop;
}

void note_ended(Engine& engine) {
  Engines& all = engines();
  const std::lock_guard lock(all.mutex);
  all.running.erase(&engine);
  all.owing.erase(&engine);
  all.changed.notify_all();
}

}  // namespace holdfast::client

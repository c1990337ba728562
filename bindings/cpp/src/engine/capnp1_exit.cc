#include "bindings/cpp/src/engine/capnp1_exit.h"

#include <kj/async.h>
#include <pthread.h>

#include <array>
#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <map>
#include <mutex>
#include <thread>

#include "bindings/cpp/src/process/fork.h"
#include "lockcore/base/limits.h"

namespace holdfast::client::capnp1_exit {
namespace {

// exit() pauses the engines for at most this long, since leases matter more than a clean exit.
constexpr std::chrono::milliseconds kLongestPause{200};
static_assert(kLongestPause.count() < base::kMinLeaseTtlMs / 2, "every lease survives the pause");

struct Threads {
  std::mutex mutex;
  std::condition_variable changed;
  std::map<std::thread::id, rpc::EventLoop*> running;
  bool are_paused = false;
};

Threads& threads() {
  static PerProcess<Threads> all;
  return all.get([] { return Threads(); });
}

// KJ's constant promises, such as READY_NOW, each share a static node. Its destructor only
// overwrites the vtable pointer, so restoring that pointer makes the node usable again.
struct ConstantNode {
  kj::Promise<void> promise;
  void** place = reinterpret_cast<void**>(&kj::_::PromiseNode::from(promise));
  void* vtable = *place;
};
const std::array<ConstantNode, 4>* constant_nodes = nullptr;

void restore_nodes() {
  for (const ConstantNode& node : *constant_nodes) *node.place = node.vtable;
}

void pause_engines() {
  Threads& all = threads();
  std::unique_lock lock(all.mutex);
  all.running.erase(std::this_thread::get_id());  // a callback may have called exit()
  all.are_paused = true;
  for (const auto& each : all.running) {
    if (rpc::EventLoop* loop = each.second) loop->post([loop] { note_running(loop); });
  }
  all.changed.wait_for(lock, kLongestPause / 2, [&all] { return all.running.empty(); });
}

void restore_and_resume(int, void*) {
  Threads& all = threads();
  const std::lock_guard lock(all.mutex);
  restore_nodes();
  all.are_paused = false;
  all.changed.notify_all();
}

// exit() works in the reverse order of registration: it pauses the engines, destroys the nodes,
// and then calls restore_and_resume().
struct PauseAtExit {
  PauseAtExit() {
    on_exit(restore_and_resume, nullptr);  // atexit() would run it before the nodes are destroyed
    constant_nodes = new std::array<ConstantNode, 4>{
        {{kj::READY_NOW}, {kj::NEVER_DONE}, {kj::_::yield()}, {kj::_::yieldHarder()}}};
    pthread_atfork(nullptr, nullptr, restore_nodes);  // a child may be forked during the pause
  }
  ~PauseAtExit() { pause_engines(); }
};
// Constructed before the library's other static objects, and so destroyed after them. The engines
// therefore pause only after at_exit.cc has waited for pending releases.
[[gnu::init_priority(102)]] const PauseAtExit pause_at_exit;

}  // namespace

void note_running(rpc::EventLoop* loop) {
  Threads& all = threads();
  std::unique_lock lock(all.mutex);
  all.running.erase(std::this_thread::get_id());
  all.changed.notify_all();
  if (!all.changed.wait_for(lock, kLongestPause, [&all] { return !all.are_paused; })) {
    restore_nodes();
  }
  all.running[std::this_thread::get_id()] = loop;
}

void note_ended() {
  Threads& all = threads();
  const std::lock_guard lock(all.mutex);
  all.running.erase(std::this_thread::get_id());
  all.changed.notify_all();
}

}  // namespace holdfast::client::capnp1_exit

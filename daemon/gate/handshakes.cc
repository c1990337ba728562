#include "daemon/gate/handshakes.h"

#include <kj/debug.h>

#include <algorithm>
#include <array>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace holdfast::daemon {
namespace {

// A handshake counts as stalled once it has waited this long for its client. Time spent waiting for
// a thread is excluded, or under load the handshakes would evict each other and none would finish.
constexpr auto kClientHadItsTime = base::Duration::from_ms(1000);
constexpr unsigned kMaxHandshakeThreads = 4;

struct HandshakeStep {
  uint64_t name = 0;
  std::function<void()> work;
};

// The total time that a handshake has spent waiting for its client, between its steps.
class ClientWait {
 public:
  void begin(base::Instant now) { since_ = now; }
  void end(base::Instant now) {
    earlier_ = total(now);
    since_ = base::kNever;
  }
  base::Duration total(base::Instant now) const {
    return since_ == base::kNever ? earlier_ : earlier_ + (now - since_);
  }

 private:
  base::Duration earlier_;
  base::Instant since_ = base::kNever;
};

// The handshake steps that are waiting for a thread, in one queue per host.
class StepLanes {
 public:
  bool empty() const { return turns_.empty(); }

  void add(const std::string& host, HandshakeStep step, bool in_front) {
    const auto [lane, is_new] = lanes_.try_emplace(host);
    if (is_new) turns_.push_back(host);
    lane->second.insert(in_front ? lane->second.begin() : lane->second.end(), std::move(step));
  }

  void remove(const std::string& host, uint64_t name) {
    const auto lane = lanes_.find(host);
    if (lane == lanes_.end()) return;
    const auto step = std::ranges::find(lane->second, name, &HandshakeStep::name);
    if (step != lane->second.end()) lane->second.erase(step);
    if (!lane->second.empty()) return;
    lanes_.erase(lane);
    std::erase(turns_, host);
  }

  HandshakeStep take() {
    const auto lane = lanes_.find(turns_.front());
    turns_.pop_front();
    HandshakeStep step = std::move(lane->second.front());
    lane->second.pop_front();
    if (lane->second.empty()) {
      lanes_.erase(lane);
    } else {
      turns_.push_back(lane->first);
    }
    return step;
  }

 private:
  std::map<std::string, std::deque<HandshakeStep>> lanes_;  // by host; no queue is empty
  std::deque<std::string> turns_;                           // the hosts in round-robin order
};

// Drops the first and most expensive step if its client gives up while it waits for a thread.
kj::Promise<void> fail_at_hang_up(rpc::BufferedStream& stream) {
  return stream.when_input(rpc::kMaxHandshakeBytes + 1).then([]() -> kj::Promise<void> {
    return kj::NEVER_DONE;  // the handshake itself rejects so much input
  });
}

}  // namespace

struct Handshakes::State : std::enable_shared_from_this<State> {
  explicit State(rpc::UvEventPort& port_in) : port(port_in) {}

  kj::Promise<void> run(const Lane& lane, std::function<void()> work, bool in_front);
  void work_until_stopped();
  bool make_room(const Lane& lane);

  rpc::UvEventPort& port;
  std::vector<std::thread> threads;

  // Only the event loop's thread uses these. The arrays are indexed by Lane::is_of_peers.
  uint64_t last_name = 0;
  uint64_t dropped_total = 0;
  std::map<uint64_t, kj::Own<kj::PromiseFulfiller<void>>> awaited;  // pending steps
  using Places = std::map<uint64_t, Place*>;                        // oldest first
  std::array<Places, 2> places;
  std::array<std::map<std::string, Places>, 2> places_of_host;

  std::mutex mutex;  // guards the members below
  std::condition_variable changed;
  std::array<StepLanes, 2> waiting;
  bool peers_had_turn = false;
  bool stops = false;
};

// Counts one unfinished handshake against the limits. Its promise fails if it is evicted.
class Handshakes::Place {
 public:
  Place(kj::PromiseFulfiller<void>& taken, std::shared_ptr<State> state, Lane lane,
        std::shared_ptr<const ClientWait> wait)
      : taken_(taken), state_(std::move(state)), lane_(std::move(lane)), wait_(std::move(wait)) {
    state_->places[lane_.is_of_peers][name_] = this;
    state_->places_of_host[lane_.is_of_peers][lane_.host][name_] = this;
  }
  ~Place() { leave(); }
  KJ_DISALLOW_COPY(Place);

  base::Duration waited(base::Instant now) const { return wait_->total(now); }
  void give_up() {
    leave();
    taken_.reject(
        KJ_EXCEPTION(OVERLOADED, "this TLS handshake was dropped to make room for another"));
  }

 private:
  void leave() {
    if (state_->places[lane_.is_of_peers].erase(name_) == 0) return;
    auto& hosts = state_->places_of_host[lane_.is_of_peers];
    hosts[lane_.host].erase(name_);
    if (hosts[lane_.host].empty()) hosts.erase(lane_.host);
  }

  kj::PromiseFulfiller<void>& taken_;
  const std::shared_ptr<State> state_;
  const Lane lane_;
  const std::shared_ptr<const ClientWait> wait_;
  const uint64_t name_ = ++state_->last_name;
};

bool Handshakes::State::make_room(const Lane& lane) {
  const auto& hosts = places_of_host[lane.is_of_peers];
  const auto of_host = hosts.find(lane.host);
  const bool is_host_full =
      of_host != hosts.end() && of_host->second.size() >= kMaxHandshakesPerHost;
  if (!is_host_full && places[lane.is_of_peers].size() < kMaxHandshakes) return true;
  ++dropped_total;
  const base::Instant now = rpc::boottime_now();
  const Places& rivals = is_host_full ? of_host->second : places[lane.is_of_peers];
  const auto waited = [now](const auto& each) { return each.second->waited(now); };
  Place* evicted = std::ranges::max_element(rivals, {}, waited)->second;
  if (evicted->waited(now) < kClientHadItsTime) {
    if (is_host_full) return false;
    // No handshake has stalled. To keep a few hosts from crowding out the rest, evict from the host
    // that has the most handshakes. Choose its newest, on which the least work has been spent.
    const auto size = [](const auto& each) { return each.second.size(); };
    const Places& fullest = std::ranges::max_element(hosts, {}, size)->second;
    if (fullest.size() <= (of_host != hosts.end() ? of_host->second.size() : 0) + 1) return false;
    evicted = fullest.rbegin()->second;
  }
  evicted->give_up();
  return true;
}

kj::Promise<void> Handshakes::State::run(const Lane& lane, std::function<void()> work,
                                         bool in_front) {
  const uint64_t name = ++last_name;
  auto done = kj::newPromiseAndFulfiller<void>();
  awaited.emplace(name, kj::mv(done.fulfiller));
  {
    const std::lock_guard lock(mutex);
    waiting[lane.is_of_peers].add(lane.host, {name, std::move(work)}, in_front);
  }
  changed.notify_one();
  return done.promise.attach(kj::defer([self = shared_from_this(), lane, name] {
    if (self->awaited.erase(name) == 0) return;
    const std::lock_guard lock(self->mutex);
    self->waiting[lane.is_of_peers].remove(lane.host, name);
  }));
}

void Handshakes::State::work_until_stopped() {
  for (;;) {
    std::unique_lock lock(mutex);
    changed.wait(lock, [this] { return stops || !waiting[0].empty() || !waiting[1].empty(); });
    if (stops) return;
    // Peers and clients take turns. Peers get no strict priority, as anybody can claim to be one.
    peers_had_turn = !waiting[1].empty() && (!peers_had_turn || waiting[0].empty());
    const HandshakeStep step = waiting[peers_had_turn].take();
    lock.unlock();
    step.work();
    port.post([self = shared_from_this(), name = step.name] {
      if (auto found = self->awaited.extract(name)) found.mapped()->fulfill();
    });
  }
}

Handshakes::Handshakes(rpc::UvEventPort& port) : state_(std::make_shared<State>(port)) {
  const unsigned count =
      std::clamp(std::thread::hardware_concurrency() / 2, 1U, kMaxHandshakeThreads);
  while (state_->threads.size() < count) {
    state_->threads.emplace_back([state = state_.get()] { state->work_until_stopped(); });
  }
}

Handshakes::~Handshakes() {
  {
    const std::lock_guard lock(state_->mutex);
    state_->stops = true;
  }
  state_->changed.notify_all();
  for (std::thread& thread : state_->threads) thread.join();
  state_->awaited.clear();
}

rpc::RunStep Handshakes::runner(Lane lane) {
  // Later steps go to the front of the lane, so that the work already spent isn't wasted.
  return [state = state_, lane = std::move(lane),
          has_begun = std::make_shared<bool>(false)](std::function<void()> work) {
    return state->run(lane, std::move(work), std::exchange(*has_begun, true));
  };
}

kj::Promise<void> Handshakes::accept(rpc::BufferedStream& stream, const rpc::TlsContext& context,
                                     Lane lane) {
  if (!state_->make_room(lane)) {
    return KJ_EXCEPTION(OVERLOADED, "too many TLS handshakes are in progress");
  }
  const auto wait = std::make_shared<ClientWait>();
  auto place = kj::newAdaptedPromise<void, Place>(state_, lane, wait);
  const auto run_timed = [&stream, wait, run = runner(std::move(lane)),
                          has_begun = std::make_shared<bool>(false)](std::function<void()> work) {
    wait->end(rpc::boottime_now());
    kj::Promise<void> step = run(std::move(work));
    if (!std::exchange(*has_begun, true)) step = step.exclusiveJoin(fail_at_hang_up(stream));
    return step.then([wait] { wait->begin(rpc::boottime_now()); });
  };
  auto session = std::make_shared<rpc::TlsSession>(context, rpc::TlsSession::Role::kServer);
  return rpc::shake_hands(stream, std::move(session), run_timed).exclusiveJoin(kj::mv(place));
}

uint64_t Handshakes::dropped_total() const {
  return state_->dropped_total;
}

}  // namespace holdfast::daemon

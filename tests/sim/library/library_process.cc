#include "tests/sim/library/library_process.h"

#include <algorithm>

#include "lockcore/base/mutant.h"

namespace holdfast::sim {
namespace {

// A call may be told of a little after its time: timers are looked at late, and what was given back
// first takes its turn.
constexpr base::Duration kLate = base::Duration::from_ms(100);
constexpr uint64_t kInvariantsEvery = 8;  // events of the core
constexpr const char* kBalancer = "balancer:1";

bool draws_lookalike(const Options& options, uint64_t seed) {
  base::Random random(seed + 1);
  return chance_of(random, options.lookalikes);
}

client::Options core_options(const Options& options, bool has_lookalike, uint64_t named_cell) {
  client::Options core{.named_cell = named_cell};
  for (uint32_t node = 1; node <= options.machines(); ++node) {
    if (!options.founds({node})) continue;
    const bool has_tunnel = has_lookalike || options.aliases != 0;
    core.endpoints.push_back((has_tunnel ? kTunnel : "") + first_address({node}));
  }
  if (options.balancer_streak != 0) core.endpoints = {kBalancer};
  if (options.crowd != 0) core.crowd = static_cast<size_t>(options.crowd);
  core.request_timeout = base::Duration::from_ms(options.request_timeout_ms);
  return core;
}

}  // namespace

LibraryProcess::LibraryProcess(World& world, Connections& connections, const Options& options,
                               uint32_t host, const SkewedClock& clock, uint64_t seed,
                               uint64_t named_cell)
    : world_(world),
      connections_(&connections),
      options_(options),
      host_(host),
      clock_(&clock),
      random_(base::Random(~seed).next()),
      has_lookalike_(draws_lookalike(options, seed)),
      core_(core_options(options, has_lookalike_, named_cell), seed) {}

base::Instant LibraryProcess::now() const {
  const int64_t still = stopped_ ? world_.now() - stopped_at_ : 0;
  // CLOCK_MONOTONIC stands still while the machine sleeps.
  if (HF_MUTANT(clock_sleeps_along)) return clock_->read(world_.now() - stopped_ns_ - still);
  return clock_->read(world_.now());
}

void LibraryProcess::after(base::Duration sleep, std::function<void()> what) {
  if (clock_->rate() == 0) {  // nobody can say yet when that is
    return world_.after(10 * kMs, [self = shared_from_this(), sleep, what = std::move(what)] {
      if (!self->dead_ && !self->world_.failed()) self->after(sleep, what);
    });
  }
  world_.after(clock_->true_ns(sleep),
               [self = shared_from_this(), what = std::move(what)] { self->handle(what); });
}

void LibraryProcess::handle(std::function<void()> what) {
  if (dead_ || world_.failed()) return;
  if (stopped_) {
    backlog_.push_back(std::move(what));
  } else {
    what();
  }
}

base::Instant LibraryProcess::looked_at() const {
  const base::Instant settled = now() - kLate;
  return settled < resumed_at_ ? base::Instant{} : settled;
}

// -- what comes -----------------------------------------------------------------------------------

void LibraryProcess::on_needs_relay(client::ConnectionId connection) {
  handle([this, connection] {
    with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_needs_relay(connection, /*only_local=*/false, now, fx);
    });
  });
}

void LibraryProcess::on_connected(client::ConnectionId connection, client::Route route) {
  handle([this, connection, route] {
    if (!open_.contains(connection)) return;
    with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_connected(connection, now, fx, route);
    });
  });
}

void LibraryProcess::on_progress(client::ConnectionId connection) {
  handle([this, connection] {
    with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_progress(connection, now, fx);
    });
  });
}

void LibraryProcess::on_disconnected(client::ConnectionId connection, const std::string& why) {
  handle([this, connection, why] {
    if (open_.erase(connection) == 0) return;
    forget_questions(connection);
    with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_disconnected(connection, why, now, fx);
    });
  });
}

void LibraryProcess::on_response(client::RequestId request, const client::Response& response) {
  handle([this, request, response] {
    questions_.erase(request);
    with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_response(request, response, now, fx);
    });
  });
}

void LibraryProcess::plan_timer() {
  const base::Instant next = core_.next_timer();
  if (next == base::kNever || dead_) return;
  int64_t at = world_.now() + clock_->true_ns(std::max(base::Duration{}, next - now()));
  if (timer_at_ >= 0 && timer_at_ <= at) return;
  timer_at_ = at;
  if (chance_of(random_, options_.looks_late)) {
    at += static_cast<int64_t>(random_.below(30)) * kMs;
  }
  world_.after(at - world_.now(), [self = shared_from_this(), planned = timer_at_] {
    if (self->timer_at_ != planned) return;
    if (!self->stopped_) self->handle([&] { self->on_timer(); });
  });
}

void LibraryProcess::on_timer() {
  timer_at_ = -1;
  if (core_.next_timer() > now()) return plan_timer();
  with_core(
      [](client::Core& core, base::Instant now, client::Effects& fx) { core.on_timer(now, fx); });
}

// -- what it does ---------------------------------------------------------------------------------

std::string LibraryProcess::route(const std::string& address) {
  if (address != kBalancer) return address;
  const int64_t turn = host_ + balanced_++ / options_.balancer_streak;
  return first_address({static_cast<uint32_t>(turn % options_.nodes + 1)});
}

Way LibraryProcess::way_to(const client::Effects::Connect& connect) const {
  if (connect.through_others) return Way::kDetour;
  if (options_.balancer_streak != 0 && connect.address != kBalancer) return Way::kDetour;
  return has_lookalike_ && !connect.address.starts_with(kTunnel) ? Way::kOtherCell : Way::kDirect;
}

void LibraryProcess::carry_out() {
  client::Effects& fx = effects_;
  if (++events_ % kInvariantsEvery == 0) core_.check_invariants();
  if (world_.tracing()) {
    for (const auto& record : fx.log_records) world_.trace(name() + ": " + record.text);
  }
  for (const auto& connect : fx.connects) {
    const auto opened = connections_->open(weak_from_this(), host_, connect.connection,
                                           route(connect.address), way_to(connect));
    open_[connect.connection] = opened;
    open_.contains(connect.beside) ? opened->begin_beside(*open_.at(connect.beside))
                                   : opened->begin();
  }
  for (const auto& [connection, via] : fx.relays) {
    if (!open_.contains(connection)) continue;
    open_.at(connection)->ask_relay(open_.contains(via) ? open_.at(via) : nullptr);
  }
  for (const auto& send : fx.sends) {
    const bool is_question = std::holds_alternative<client::StatusRequest>(*send.body);
    if (is_question) questions_[send.request] = send.connection;
    if (const auto* command = std::get_if<locks::Command>(send.body)) {
      size_t& most = world_.most_outstanding[command->op.client.value];
      most = std::max(most, core_.under_way());
    }
    const auto connection = open_.find(send.connection);
    if (connection != open_.end()) connection->second->send(send.request, *send.body);
  }
  for (const auto& drop : fx.drops) {
    questions_.erase(drop.request);
    const auto connection = open_.find(drop.connection);
    if (connection != open_.end()) connection->second->drop(drop.request);
  }
  for (const client::ConnectionId close : fx.closes) {
    const auto connection = open_.find(close);
    if (connection == open_.end()) continue;
    forget_questions(close);
    connection->second->close();
    open_.erase(connection);
  }
  for (auto& event : fx.session_events) deliveries_.emplace_back(std::move(event));
  for (auto& completion : fx.completions) deliveries_.emplace_back(std::move(completion));
  shut_down_ |= fx.shut_down;
  plan_timer();
  deliver();
}

// Callbacks may call the core again, which appends: one loop, never one inside the other.
void LibraryProcess::deliver() {
  if (delivering_) return;
  delivering_ = true;
  for (size_t i = 0; i < deliveries_.size() && !dead_ && !world_.failed(); ++i) {
    auto delivery = std::move(deliveries_[i]);
    if (auto* completion = std::get_if<client::Completion>(&delivery)) {
      complete(*completion);
    } else {
      const auto& event = std::get<client::SessionEvent>(delivery);
      const auto watcher = sessions_.find(event.session);
      if (watcher != sessions_.end()) OnSession(watcher->second)(event);
    }
  }
  deliveries_.clear();
  delivering_ = false;
}

void LibraryProcess::forget_questions(client::ConnectionId connection) {
  std::erase_if(questions_, [connection](const auto& asked) { return asked.second == connection; });
}

client::Ref LibraryProcess::expect(Done done, base::Duration within) {
  calls_.emplace(++last_ref_, Call{std::move(done), within, now(), stopped_ns_});
  return last_ref_;
}

void LibraryProcess::watch(client::SessionId session, OnSession on_event) {
  sessions_[session] = std::move(on_event);
}

void LibraryProcess::complete(client::Completion& completion) {
  const auto found = calls_.find(completion.ref);
  if (found == calls_.end()) return world_.fail("a call of " + name() + " was completed twice");
  const Call call = std::move(found->second);
  calls_.erase(found);
  const base::Duration took = now() - call.since;
  const bool timed = call.within.ns != base::kNever.ns && call.stopped_before == stopped_ns_;
  if (timed && !wild_clock_ && took > call.within + kLate) {
    return world_.fail("a call of " + name() + " took " + std::to_string(took.ms_floor()) +
                       " ms, " + std::to_string(call.within.ms_floor()) + " were allowed");
  }
  call.done(std::move(completion.outcome));
}

std::string LibraryProcess::describe_work() const {
  return std::to_string(under_way()) + " operations and " + std::to_string(calls()) +
         " calls under way";
}

// -- what befalls it ------------------------------------------------------------------------------

void LibraryProcess::stop() {
  if (stopped_ || dead_) return;
  stopped_ = true;
  stopped_at_ = world_.now();
}

// Whether timers or sockets are looked at first is chance.
void LibraryProcess::go_on() {
  if (!stopped_ || dead_) return;
  const auto self = shared_from_this();  // what came may be the last that refers to it
  stopped_ = false;
  stopped_ns_ += world_.now() - stopped_at_;
  resumed_at_ = now();
  timer_at_ = -1;
  if (random_.chance(0.5)) on_timer();
  for (auto& what : std::exchange(backlog_, {})) handle(std::move(what));
  if (!dead_ && !stopped_) on_timer();
}

// What was planned by the old rate may be far off.
void LibraryProcess::on_clock_changed(bool beyond) {
  wild_clock_ |= beyond;
  timer_at_ = -1;
  plan_timer();
}

bool LibraryProcess::knows_founders(const Options& options) const {
  const client::ShownCell& own = core_.router().cell();
  bool is_successor = own.id == 0;
  for (uint32_t node = 1; node <= options.machines(); ++node) {
    if (!options.founds({node})) continue;
    if (!options_.founds({node})) return false;
    is_successor |= own.lists(first_address({node}));
  }
  return is_successor;
}

bool LibraryProcess::is_left_behind(const base::Config& config) const {
  const client::ShownCell& own = core_.router().cell();
  const auto took_place = [&own](const base::Member& member) { return own.lists(member.address); };
  return own.id != 0 && own.id == outlived_cell_ &&
         std::ranges::none_of(config.members, took_place);
}

void LibraryProcess::outlive_cell(Connections& connections, const SkewedClock& clock) {
  outlived_cell_ = core_.router().cell().id;
  connections_ = &connections;
  clock_ = &clock;
  calls_.clear();
  sessions_.clear();
  timer_at_ = -1;
  resumed_at_ = now();
  questions_.clear();
  // Nothing goes to the old nodes any more.
  const auto broken = std::exchange(open_, {});
  for (const auto& [id, connection] : broken) {
    with_core([&, id = id](client::Core& core, base::Instant now, client::Effects& fx) {
      core.on_disconnected(id, "reset", now, fx);
    });
  }
  plan_timer();
}

void LibraryProcess::die(bool vanish) {
  if (dead_) return;
  world_.trace(name() + (vanish ? " vanishes" : " is killed"));
  dead_ = true;
  for (auto& [id, connection] : std::exchange(open_, {})) {
    if (vanish) {
      connection->vanish();
    } else {
      connection->close();
    }
  }
  calls_.clear();
  sessions_.clear();
  backlog_.clear();
}

}  // namespace holdfast::sim

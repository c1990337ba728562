#include "tests/sim/library/library_client.h"

#include <algorithm>

#include "tests/sim/claims.h"

namespace holdfast::sim {

using base::Duration;

constexpr uint64_t kFirstAsker = 1'000'000;  // above the agents of all other threads

LibraryClient::LibraryClient(World& world, Connections& connections, LeasePool& leases,
                             BeliefChecker& beliefs, HoldChecker& holds, ReadChecker& reads,
                             FenceChecker& fence, const Options& options, uint32_t host)
    : world_(world),
      connections_(connections),
      leases_(leases),
      beliefs_(beliefs),
      holds_(holds),
      reads_(reads),
      fence_(fence),
      options_(options),
      host_(host),
      random_(world.stream("program", host)),
      clock_(random_) {}

// Whoever still waits for an answer refers to what the answer would go to.
LibraryClient::~LibraryClient() {
  kill(true);
}

// -- lives ----------------------------------------------------------------------------------------

void LibraryClient::start() {
  become_somebody();
  look_for_chores();
}

void LibraryClient::begin_with(Survivor survivor) {
  clock_ = survivor.clock;
  survivor_ = std::move(survivor.process);
}

std::optional<Survivor> LibraryClient::survivor() {
  if (user_ == nullptr || user_->shutting_down || !settled_) return std::nullopt;
  Survivor survivor{host_, clock_, user_->process};
  threads_.clear();
  user_.reset();
  return survivor;
}

void LibraryClient::become_somebody() {
  if (draining_) {
    settled_ = true;
    return;
  }
  auto process = std::make_shared<LibraryProcess>(world_, connections_, options_, host_, clock_,
                                                  random_.next());
  if (survivor_ != nullptr) {
    process = std::exchange(survivor_, nullptr);
    process->outlive_cell(connections_, clock_);
  }
  user_ = std::make_shared<LibraryUser>(LibraryUser{world_,
                                                    beliefs_,
                                                    holds_,
                                                    reads_,
                                                    fence_,
                                                    options_,
                                                    host_,
                                                    std::move(process),
                                                    base::Random(random_.next()),
                                                    {},
                                                    leases_});
  opening_ = 0;
  for (int64_t i = 0; i < options_.sessions; ++i) open_session();
  for (uint64_t i = 1; i <= static_cast<uint64_t>(options_.threads); ++i) {
    threads_.push_back(std::make_shared<LibraryThread>(user_, base::AgentId{i}));
    threads_.back()->work();
  }
  maybe_end_soon();
}

// While it registers, opens sessions or adopts them, the program ends well, or its connections do.
void LibraryClient::maybe_end_soon() {
  if (options_.brief == 0 || !chance_of(random_, options_.brief)) return;
  const auto ns = static_cast<int64_t>(random_.below(random_.chance(0.5) ? 10 : 1'000)) * kMs;
  user_->process->after(Duration{ns}, [this] {
    if (user_->shutting_down || user_->draining) return;
    if (random_.chance(0.5)) return shut_down();
    for (uint64_t node = 1; node <= options_.machines(); ++node) {
      connections_.cut(host_, base::NodeId{node}, false);
    }
  });
}

void LibraryClient::end_life(bool vanish) {
  for (const auto& session : user_->sessions) session->over = true;
  user_->process->die(vanish);
  operations_ += user_->operations;
  grants_ += user_->grants;
  user_.reset();
  threads_.clear();
}

void LibraryClient::kill(bool vanish) {
  if (user_ != nullptr) end_life(vanish);
}

// Its machine may stand still just now.
void LibraryClient::revive() {
  if (user_ != nullptr || settled_) return;
  starts_later_ = still_ > 0;
  if (!starts_later_) become_somebody();
}

void LibraryClient::stand_still() {
  if (++still_ == 1 && user_ != nullptr) user_->process->stop();
}

void LibraryClient::go_on() {
  if (still_ == 0 || --still_ > 0) return;
  if (starts_later_) return revive();
  if (user_ != nullptr) user_->process->go_on();
}

void LibraryClient::set_clock_factor(double factor) {
  clock_.set_factor(factor, world_.now());
  if (user_ != nullptr) user_->process->on_clock_changed(factor != 1);
  for (const auto& errand : errands_) errand->on_clock_changed(factor != 1);
}

// -- sessions -------------------------------------------------------------------------------------

client::OpenCall LibraryClient::plain_session() const {
  client::OpenCall call;
  call.ttl_ms = static_cast<uint64_t>(options_.ttl_ms);
  call.owner.user = user_name();
  if (options_.forced != 0 && host_ % 3 == 0) call.lock_delay_ms = call.ttl_ms;
  return call;
}

Duration LibraryClient::draw_ride_out() {
  const bool rides_out = options_.ride_out_ms != 0 && random_.chance(0.8);
  return Duration::from_ms(rides_out ? options_.ride_out_ms : 0);
}

void LibraryClient::open_session() {
  if (options_.adopt > 0 && chance_of(random_, options_.adopt)) {
    if (auto known = leases_.draw(random_)) return adopt_session(std::move(*known));
  }
  ++opening_;
  const bool by_hand = options_.by_hand > 0 && chance_of(random_, options_.by_hand);
  const Duration ride_out = draw_ride_out();
  std::shared_ptr<LibraryThread> asker;
  std::optional<client::AcquireCall> first;
  if (options_.short_way != 0 && chance_of(random_, options_.short_way)) {
    asker = std::make_shared<LibraryThread>(user_, base::AgentId{kFirstAsker + threads_.size()});
    threads_.push_back(asker);
    first = asker->plan_first();
  }
  const client::Ref ref = user_->process->expect(
      [this, by_hand, ride_out, asker](client::Outcome&& outcome) {
        --opening_;
        const bool is_open = std::holds_alternative<client::Opened>(outcome);
        on_opened(std::move(outcome), false, by_hand, ride_out);
        if (asker == nullptr) return;
        asker->ask_first(is_open && random_.chance(0.8) ? user_->sessions.back() : nullptr);
      },
      Duration::from_ms(options_.request_timeout_ms));
  client::OpenCall call = plain_session();
  if (options_.short_way != 0) call.owner.reason = holds_.begin_transaction();
  call.renew_by_hand = by_hand;
  call.ride_out = ride_out;
  call.drop_on_disconnect = options_.drop > 0 && chance_of(random_, options_.drop);
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.open(ref, call, now, fx, first);
  });
}

// Its own of an earlier life, or another's who may live, stand still, or be cut off. The id alone,
// which everybody can see, is not enough.
void LibraryClient::adopt_session(LeasePool::Known known) {
  ++opening_;
  const bool guesses = random_.chance(0.1);
  if (guesses) known.secret[0] ^= 1;
  leases_.on_adopting(known.lease);
  // It also waits until whoever had the lease can't believe in it any more.
  const int64_t most_ms = options_.request_timeout_ms + 2 * options_.ttl_ms;
  const Duration ride_out = draw_ride_out();
  const client::Ref ref = user_->process->expect(
      [this, guesses, ride_out](client::Outcome&& outcome) {
        --opening_;
        if (guesses && std::holds_alternative<client::Opened>(outcome)) {
          return world_.fail(user_->process->name() + " adopted a lease without its secret");
        }
        on_opened(std::move(outcome), true, false, ride_out);
      },
      Duration::from_ms(most_ms));
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.adopt(ref, {known.lease, known.secret, {.user = user_name()}, false, ride_out}, now, fx);
  });
  maybe_end_soon();
}

// Every other one counts as a script: adopted leases go from one quota to another.
std::string LibraryClient::user_name() const {
  return host_ % 2 == 0 ? kScriptUser : "program " + std::to_string(host_);
}

void LibraryClient::on_not_opened(const client::Failure& failure, bool adopted) {
  const bool ended = failure.code == Code::cancelled && user_->shutting_down;
  const bool gone = failure.code == Code::lease_lost || failure.code == Code::lease_not_found ||
                    failure.code == Code::permission_denied || failure.code == Code::timeout ||
                    failure.code == Code::conflict;  // a session of its own adopts it already
  // The cell uses no higher level yet than that of its first nodes.
  const bool too_new = failure.code == Code::unsupported && options_.level < 2;
  if (failure.code != Code::unavailable && failure.code != Code::resource_exhausted && !ended &&
      !(adopted && (gone || too_new))) {
    return world_.fail(user_->process->name() + " can't open a session: " + failure.message);
  }
  user_->process->after(user_->think(), [this] {
    if (!draining_ && !user_->shutting_down) open_session();
  });
}

void LibraryClient::on_opened(client::Outcome&& outcome, bool adopted, bool by_hand,
                              Duration ride_out) {
  if (const auto* failure = std::get_if<client::Failure>(&outcome)) {
    return on_not_opened(*failure, adopted);
  }
  const auto& opened = std::get<client::Opened>(outcome);
  leases_.add({opened.lease, opened.secret});
  auto session = std::make_shared<UserSession>();
  session->id = opened.session;
  session->lease = opened.lease;
  session->adopted = adopted;
  session->is_shielded = !adopted && plain_session().lock_delay_ms != 0 &&
                         options_.founding_level() >= base::kBoundedWorkLevel;
  session->ride_out = ride_out;
  session->may_be_renewed = !by_hand;
  session->ttl = Duration::from_ms(static_cast<int64_t>(opened.ttl_ms));
  session->deadline = opened.deadline;
  session->certainty = opened.certainty;
  session->moved_at = user_->process->now();
  user_->sessions.push_back(session);
  beliefs_.begin_session(user_->client, session->lease, [session, process = user_->process] {
    return !session->over && session->certainty->left(process->now()).ns > 0;
  });
  user_->process->watch(session->id, [this, session](const client::SessionEvent& event) {
    on_session(session, event);
  });
  if (ride_out.ns == 0) return;
  // As `lockctl run` has it.
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects&) {
    core.set_end_note(session->id, "exit 0");
    if (random_.chance(0.5)) core.renew_every(session->id, session->ttl / 10, now);
  });
}

void LibraryClient::on_session(const std::shared_ptr<UserSession>& session,
                               const client::SessionEvent& event) {
  const base::Instant now = user_->process->now();
  if (const auto* moved = std::get_if<client::DeadlineMoved>(&event.what)) {
    const base::Instant end =
        session->deadline + (session->suspended ? session->ride_out : Duration{});
    if (now >= end && beliefs_.trusts(user_->client)) {
      world_.fail("a session of " + user_->process->name() + " came back after its deadline");
    }
    if (!session->may_be_renewed) {
      world_.fail("a session of " + user_->process->name() +
                  " is renewed, and nobody asked for it");
    }
    if (session->certainty->until() > moved->deadline) {
      world_.fail("the handles of " + user_->process->name() + " count on more than its session");
    }
    session->deadline = moved->deadline;
    session->moved_at = now;
    session->in_jeopardy = false;
    beliefs_.check(user_->client);
  } else if (std::holds_alternative<client::Jeopardy>(event.what)) {
    session->in_jeopardy = true;
  } else if (std::holds_alternative<client::Suspended>(event.what)) {
    if (std::exchange(session->suspended, true) || session->ride_out.ns == 0 ||
        session->alive(now)) {
      world_.fail("a session of " + user_->process->name() + " is suspended without a reason");
    }
    check_warned(*session);
  } else if (std::holds_alternative<client::Resumed>(event.what)) {
    check_resumed(*session);
    session->suspended = false;
  } else if (const auto* taken = std::get_if<client::HoldLost>(&event.what)) {
    if (!session->lost_holds.insert(taken->hold).second) {
      world_.fail(user_->process->name() + " is told twice that it lost a hold");
    }
  } else if (const auto* lost = std::get_if<client::Lost>(&event.what)) {
    if (!session->suspended) check_warned(*session);
    if (keeps_sessions_) {
      return world_.fail(user_->process->name() +
                         " lost a session when the leader died: " + lost->why.message);
    }
    if (session->alive(now) && beliefs_.trusts(user_->client) &&
        !leases_.may_be_adopted(session->lease)) {
      world_.fail("a session of " + user_->process->name() +
                  " is lost before its deadline: " + lost->why.message);
    }
    user_->check_told(*session);
    holds_.on_lost(session->lease);
    end_session(session);
    if (!draining_ && !user_->shutting_down) open_session();
  }
}

// G12. Below feature level 3 a forced release may hide behind a grant that the client hasn't heard
// of.
void LibraryClient::check_resumed(const UserSession& session) const {
  const base::Instant now = user_->process->now();
  if (!beliefs_.trusts(user_->client)) return;
  if (!session.suspended || !session.alive(now)) {
    return world_.fail("a session of " + user_->process->name() + " resumes without a reason");
  }
  if (options_.level < static_cast<int64_t>(base::kBoundedWorkLevel.value)) return;
  const Duration since_sent = Duration::from_ms(options_.ttl_ms) - (session.deadline - now);
  const int64_t sent_after = world_.now() - since_sent.ns * 102 / 100;
  for (const auto& each : session.forcible) {
    const auto grant = each.lock();
    if (grant == nullptr || grant->left(now).ns == 0) continue;
    if (!holds_.was_forced_before(grant->token(), sent_after)) continue;
    world_.fail(user_->process->name() + " resumes with a hold that an admin had taken away");
  }
}

// Who runs out of time is told before, unless it stood still, or heard of that time just now.
void LibraryClient::check_warned(const UserSession& session) const {
  const base::Instant looked_at = user_->process->looked_at();
  const bool was_there = session.moved_at + Duration::from_ms(100) < looked_at;
  const bool ran_out = session.deadline <= user_->process->now();
  if (!ran_out || !was_there || session.in_jeopardy || !beliefs_.trusts(user_->client)) return;
  world_.fail("a session of " + user_->process->name() +
              " ran out of time, and nobody was told that it was in jeopardy");
}

void LibraryClient::end_session(const std::shared_ptr<UserSession>& session) {
  session->over = true;
  std::erase(user_->sessions, session);
}

std::shared_ptr<UserSession> LibraryClient::some_session() {
  if (user_->sessions.empty()) return nullptr;
  return user_->sessions[random_.below(user_->sessions.size())];
}

// -- chores ---------------------------------------------------------------------------------------

client::Ref LibraryClient::expect_any() {
  return user_->process->expect([](client::Outcome&&) {},
                                Duration::from_ms(options_.request_timeout_ms));
}

void LibraryClient::look_for_chores() {
  if (options_.chore_ms == 0) return;
  const auto until = random_.below(static_cast<uint64_t>(2 * options_.chore_ms));
  world_.after(static_cast<int64_t>(until) * kMs, [this] {
    if (draining_ || world_.failed()) return;
    if (user_ != nullptr) chore();
    look_for_chores();
  });
}

// By a thread of its own, which sleeps while the process is stopped.
void LibraryClient::chore() {
  if (options_.errands != 0 && chance_of(random_, options_.errands)) return run_errand();
  user_->process->after({}, [this] {
    if (user_->shutting_down || user_->draining) return;
    if (options_.retimed != 0 && chance_of(random_, options_.retimed)) return set_ttl();
    switch (random_.below(16)) {
      case 0: return shut_down();
      case 1:
      case 2: return detach_session();
      case 3:
      case 4:
      case 5: {
        const auto session = some_session();
        if (session == nullptr) return;
        close_session(session);
        return open_session();
      }
      case 6:
      case 7: return ask_status();
      default: return renew();
    }
  });
}

void LibraryClient::run_errand() {
  std::erase_if(errands_, [](const auto& errand) { return errand->is_done(); });
  const auto known = leases_.draw(random_);
  if (!known) return;
  auto program = std::make_shared<LibraryProcess>(world_, connections_, options_, host_, clock_,
                                                  random_.next());
  errands_.push_back(
      std::make_unique<Errand>(world_, std::move(program), known->lease, random_.next()));
}

void LibraryClient::renew() {
  const auto session = some_session();
  if (session == nullptr) return;
  const client::Ref ref = expect_any();
  const bool all = random_.chance(0.3);
  for (const auto& each : user_->sessions) each->may_be_renewed |= all || each == session;
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    if (all) {
      core.renew_sessions(ref, now, fx);
    } else {
      core.renew(ref, {session->id, {}}, now, fx);
    }
  });
}

void LibraryClient::set_ttl() {
  const auto session = some_session();
  if (session == nullptr) return;
  session->may_be_renewed = true;
  const client::Ref ref = expect_any();
  const auto ttl_ms =
      random_.chance(0.5) ? base::kMinLeaseTtlMs : static_cast<uint64_t>(options_.ttl_ms);
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.set_ttl(ref, session->id, ttl_ms, now, fx);
  });
}

void LibraryClient::close_session(const std::shared_ptr<UserSession>& session) {
  session->closed = true;
  end_session(session);
  const client::Ref ref = random_.chance(0.5) ? expect_any() : 0;
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.close(ref, {session->id, {}}, now, fx);
  });
}

// Its owner keeps the lease alive a while longer, and ends it.
void LibraryClient::detach_session() {
  const auto session = some_session();
  if (session == nullptr) return;
  session->closed = true;
  end_session(session);
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.detach(session->id, now, fx);
  });
  const client::Ref renewal = expect_any();
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.renew(renewal, {0, session->lease}, now, fx);
  });
  user_->process->after(user_->think(), [this, session] {
    if (user_->shutting_down) return;
    const client::Ref ref = expect_any();
    user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.close(ref, {0, session->lease}, now, fx);
    });
  });
  open_session();
}

void LibraryClient::ask_status() {
  const client::Ref ref = expect_any();
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.status(ref, now, fx);
  });
}

// As when the program ends well.
void LibraryClient::shut_down() {
  user_->shutting_down = true;
  while (!user_->sessions.empty()) {
    user_->sessions.back()->closed = true;
    end_session(user_->sessions.back());
  }
  user_->process->with_core(
      [&](client::Core& core, base::Instant now, client::Effects& fx) { core.shut_down(now, fx); });
  wait_for_end(user_->process->now());
}

void LibraryClient::wait_for_end(base::Instant since) {
  if (user_->process->shut_down()) {
    if (user_->process->calls() > 0) {
      world_.fail(user_->process->name() + " has shut down without completing all calls");
    }
    end_life(false);
    world_.after(static_cast<int64_t>(random_.below(1'000)) * kMs, [this] { revive(); });
    return;
  }
  user_->process->after(Duration::from_ms(10), [this, since] { wait_for_end(since); });
}

// -- the end --------------------------------------------------------------------------------------

void LibraryClient::drain() {
  draining_ = true;
  for (const auto& errand : errands_) errand->hurry();
  if (user_ == nullptr) {
    settled_ = true;
    return;
  }
  user_->draining = true;
  settle();
}

// What it holds since before, and nobody has taken up, keeps others waiting.
void LibraryClient::end_adopted_sessions() {
  const auto sessions = user_->sessions;
  for (const auto& session : sessions) {
    if (session->adopted && session->alive(user_->process->now())) close_session(session);
  }
}

void LibraryClient::settle() {
  if (user_ == nullptr) {
    settled_ = true;
    return;
  }
  end_adopted_sessions();
  const bool idle =
      std::ranges::all_of(threads_, [](const auto& thread) { return thread->idle(); });
  if (idle && opening_ == 0 && user_->process->calls() == 0 && user_->process->under_way() == 0) {
    if (!able_ && !user_->shutting_down) return prove_able();
    settled_ = true;
    return;
  }
  world_.after(50 * kMs, [this] { settle(); });
}

// A library that waits for something that never comes may look idle.
void LibraryClient::prove_able() {
  const client::Ref ref = user_->process->expect([this](client::Outcome&& outcome) {
    if (const auto* opened = std::get_if<client::Opened>(&outcome)) {
      able_ = true;
      user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
        core.close(0, {opened->session, {}}, now, fx);
      });
    }
    world_.after(50 * kMs, [this] { settle(); });
  });
  user_->process->with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.open(ref, plain_session(), now, fx);
  });
}

std::string LibraryClient::describe() const {
  std::string text = "client " + std::to_string(host_);
  text += user_ == nullptr ? " is nobody" : " has " + user_->process->describe_work();
  for (const auto& thread : threads_) {
    if (!thread->idle()) text += "; " + thread->describe();
  }
  for (const auto& errand : errands_) {
    if (!errand->is_done()) text += "; " + errand->describe();
  }
  return text;
}

bool LibraryClient::idle() const {
  return settled_ && std::ranges::all_of(errands_, &Errand::is_done);
}

bool LibraryClient::knows_members(base::ConfigVersion version) const {
  if (user_ == nullptr || user_->sessions.empty()) return true;
  return user_->process->config_version() >= version.value;
}

bool LibraryClient::wants(base::LeaseId lease) const {
  return user_ != nullptr && std::ranges::any_of(user_->sessions, [lease](const auto& session) {
           return session->lease == lease;
         });
}

}  // namespace holdfast::sim

// Cell: connecting, sessions, and leases that their owners keep alive.
#include <holdfast/holdfast.h>

#include <algorithm>

#include "bindings/cpp/src/api/cell_state.h"
#include "bindings/cpp/src/api/commanding.h"
#include "bindings/cpp/src/api/reading.h"
#include "bindings/cpp/src/core/lease_time.h"
#include "bindings/cpp/src/wire/link_setup.h"
#include "bindings/cpp/src/wire/log_setting.h"
#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/validate.h"
#include "rpc/results/endpoints.h"
#include "rpc/results/later_fields.h"

namespace holdfast {
namespace detail {

CellState::CellState(client::Options options, client::LinkSetup links,
                     const std::string& own_program, std::optional<LogLevel> stderr_level)
    : sessions(*this, options.request_timeout),
      engine(std::make_unique<Engine>(std::move(options), client::seed_from_system(),
                                      std::move(links), stderr_level)),
      program(client::owner_field(own_program)) {}

CellState::~CellState() {
  closed = true;
  Engine::retire(std::move(engine));
}

void CellState::check_fork() const {
  if (forked()) {
    throw Error(Code::forked,
                "this object belongs to the parent process; create a new connection after fork()");
  }
}

void CellState::check_may_wait() const {
  check_fork();
  if (engine->on_thread()) {
    throw Error(Code::invalid_argument,
                "a blocking call is not allowed in a callback on the client's "
                "thread; use its _async form");
  }
}

base::Owner CellState::owner(const std::string& reason) const {
  base::Owner owner = client::this_process();
  if (!program.empty()) owner.program = program;
  owner.reason = reason;
  return owner;
}

std::string CellState::who() const {
  const base::Owner me = owner({});
  return me.user + "@" + me.host + ", " + me.program + ", pid " + std::to_string(me.pid);
}

void CellState::remember(base::LeaseId lease, BareLease facts) {
  std::lock_guard lock(bare_mutex);
  bare_leases[lease] = facts;
  if (bare_leases.size() < prune_at) return;
  const Deadline now = Deadline::now();
  std::erase_if(bare_leases, [&](const auto& entry) { return entry.second.deadline < now; });
  prune_at = std::max<size_t>(1024, 2 * bare_leases.size());
}

std::optional<CellState::BareLease> CellState::recall(base::LeaseId lease) {
  std::lock_guard lock(bare_mutex);
  auto found = bare_leases.find(lease);
  if (found == bare_leases.end()) return std::nullopt;
  return found->second;
}

base::LeaseId lease_named(std::string_view text) {
  if (std::optional<base::LeaseId> id = base::parse_lease(text)) return *id;
  throw Error(Code::invalid_argument, "'" + std::string(text) + "' is not the id of a lease");
}

}  // namespace detail

namespace {

using base::Duration;

client::Options core_options(const CellOptions& options, const Location& location) {
  const auto [addresses, cell] = rpc::later_fields<rpc::Endpoints>(location);
  client::Options to{.endpoints = addresses, .named_cell = cell ? cell->value : 0};
  if (options.request_timeout.count() <= 0) {
    throw Error(Code::invalid_argument, "the request timeout must be above 0");
  }
  constexpr int64_t kLongest = 365ll * 24 * 3600 * 1000;  // clear of the end of time
  to.request_timeout = Duration::from_ms(std::min(options.request_timeout.count(), kLongest));
  return to;
}

}  // namespace

Cell::Cell(std::shared_ptr<detail::CellState> state) : state_(std::move(state)) {}

Cell Cell::connect(CellOptions options) {
  const Location location = locate(options);
  client::Options of_core = core_options(options, location);
  return Cell(client::make_process_bound<detail::CellState>(
      std::move(of_core), client::link_setup(location), options.program,
      client::stderr_log_level(options)));
}

void Cell::close() {
  state_->check_fork();
  state_->closed = true;
  state_->engine->stop();
}

// -- sessions -------------------------------------------------------------------------------------

namespace {

auto adopting(client::AdoptCall call) {
  return [call = std::move(call)](Core& core, Ref ref, Instant now, Effects& fx) mutable {
    core.adopt(ref, std::move(call), now, fx);
  };
}

client::AdoptCall adoption(const SessionOptions& options, base::Owner owner) {
  if (options.lease.empty() || options.secret.empty()) {
    throw Error(Code::invalid_argument, "adopting a lease requires both its id and its secret");
  }
  auto secret = base::parse_hex(options.secret);
  if (!secret || secret->size() != base::kSecretBytes) {
    throw Error(Code::invalid_argument, "a lease's secret must be " +
                                            std::to_string(2 * base::kSecretBytes) +
                                            " hexadecimal digits");
  }
  return {detail::lease_named(options.lease), std::move(*secret), std::move(owner),
          options.renew_by_hand, Duration::from_ms(options.ride_out.count())};
}

auto opening(client::OpenCall call, std::optional<client::AcquireCall> first = {}) {
  return [call = std::move(call), first = std::move(first)](Core& core, Ref ref, Instant now,
                                                            Effects& fx) mutable {
    core.open(ref, std::move(call), now, fx, std::move(first));
  };
}

// For the cell zero means its default; the rest of the range it knows itself.
uint64_t ttl_ms(milliseconds ttl) {
  if (ttl.count() <= 0) throw Error(Code::invalid_argument, "a ttl must be above 0");
  return static_cast<uint64_t>(ttl.count());
}

}  // namespace

void Cell::open_session_async(SessionOptions options, Callback<Session> done) {
  open_session_for_async(std::move(options), {}, false, Agent{}, std::move(done));
}

void Cell::open_session_for_async(SessionOptions options, const std::vector<LockWish>& wishes,
                                  bool waits, Agent agent, Callback<Session> done) {
  // The shortest wait leaves the open its request_timeout.
  open_session_for_async(std::move(options), wishes, agent, nanoseconds(waits ? 1 : 0),
                         std::move(done));
}

void Cell::open_session_for_async(SessionOptions options, const std::vector<LockWish>& wishes,
                                  Agent agent, std::optional<nanoseconds> timeout,
                                  Callback<Session> done) {
  if (timeout && timeout->count() < 0) {
    throw Error(Code::invalid_argument, "a timeout can't be negative");
  }
  if (options.lock_delay.count() < 0) {
    throw Error(Code::invalid_argument, "a lock-delay can't be negative");
  }
  if (options.renew_by_hand && options.drop_on_disconnect) {
    throw Error(Code::invalid_argument,
                "drop_on_disconnect requires automatic renewals, so it can't "
                "be combined with manual ones");
  }
  if (options.hold_at_least.count() < 0) {
    throw Error(Code::invalid_argument, "hold_at_least can't be negative");
  }
  if (options.ride_out.count() < 0 || options.ride_out > kLongestRideOut) {
    throw Error(Code::invalid_argument, "ride_out must be between 0 and 7 days");
  }
  auto make_session = [cell = state_, options](const client::Opened& opened) {
    return Session(detail::SessionState::watching(cell, options, opened));
  };
  auto got_it = detail::report_as<client::Opened>(std::move(done), std::move(make_session));
  if (!options.lease.empty() || !options.secret.empty()) {
    return state_->start(adopting(adoption(options, state_->owner(options.reason))),
                         std::move(got_it));
  }
  client::OpenCall call{ttl_ms(options.ttl), state_->owner(options.reason)};
  call.lock_delay_ms = static_cast<uint64_t>(options.lock_delay.count());
  call.drop_on_disconnect = options.drop_on_disconnect;
  call.min_hold_ms = static_cast<uint64_t>(options.hold_at_least.count());
  call.renew_by_hand = options.renew_by_hand;
  call.ride_out = Duration::from_ms(options.ride_out.count());
  if (!options.caller.empty()) call.caller = detail::lease_named(options.caller);
  call.wait = timeout ? std::optional(Duration{timeout->count()}) : std::nullopt;
  std::optional<client::AcquireCall> first;
  if (!wishes.empty()) first = detail::to_call(wishes, agent);
  if (first) first->timeout = call.wait;
  state_->start(opening(std::move(call), std::move(first)), std::move(got_it));
}

Session Cell::open_session(SessionOptions options) {
  return detail::wait_for_value<Session>(*state_, [&](Callback<Session> done) {
    open_session_async(std::move(options), std::move(done));
  });
}

void Cell::renew_async(Finished done) {
  state_->start(
      [](Core& core, Ref ref, Instant now, Effects& fx) { core.renew_sessions(ref, now, fx); },
      detail::report(std::move(done)));
}

// -- locks in the cell's own sessions -------------------------------------------------------------

Lock Cell::lock(std::string_view name, LockOptions options, milliseconds ttl) {
  state_->check_fork();
  detail::check_lock(name, options);
  if (const auto error = locks::validate_ttl("lease's TTL", ttl_ms(ttl))) {
    throw detail::to_error(client::to_failure(*error));
  }
  return Lock(client::make_process_bound<detail::LockState>(state_, ttl_ms(ttl), std::string(name),
                                                            std::move(options)));
}

Lock Cell::shared_lock(std::string_view name, std::string reason, milliseconds ttl) {
  return lock(name, {Mode::shared, std::move(reason)}, ttl);
}

Lock Cell::semaphore(std::string_view name, uint32_t capacity, uint32_t permits, std::string reason,
                     milliseconds ttl) {
  return lock(name, detail::semaphore_options(capacity, permits, std::move(reason)), ttl);
}

// -- leases that their owners keep alive ----------------------------------------------------------

OpenedLease Cell::open_lease(milliseconds ttl, std::string reason) {
  auto opened = state_->wait_for<client::Opened>(
      opening({ttl_ms(ttl), state_->owner(reason), /*keep=*/false}));
  const Deadline deadline = detail::to_deadline(opened.deadline);
  state_->remember(opened.lease, {opened.ttl_ms, deadline});
  return {base::lease_text(opened.lease), base::hex_text(opened.secret),
          milliseconds(opened.ttl_ms), deadline};
}

Deadline Cell::renew_lease(std::string_view id) {
  client::LeaseName name{0, detail::lease_named(id)};
  state_->check_fork();  // before its mutex is used, which the parent may have held
  auto known = state_->recall(name.lease);
  uint64_t ttl_ms = known ? known->ttl_ms : static_cast<uint64_t>(lease(id).ttl.count());
  auto renewed = state_->wait_for<client::Renewed>(
      [name](Core& core, Ref ref, Instant now, Effects& fx) { core.renew(ref, name, now, fx); });
  const Deadline deadline =
      detail::to_deadline(client::local_deadline(renewed.sent, client::ttl_of(ttl_ms)));
  state_->remember(name.lease, {ttl_ms, deadline});
  return deadline;
}

void Cell::close_lease(std::string_view id) {
  close_lease(id, {});
}

void Cell::close_lease(std::string_view id, std::string_view reason) {
  client::LeaseName name{0, detail::lease_named(id)};
  if (const auto error = locks::validate_text("reason", reason, base::kMaxReasonBytes)) {
    throw Error(Code::invalid_argument, error->message);
  }
  std::string note =
      reason.empty() ? "by " + state_->who() : std::string(reason) + " (" + state_->who() + ")";
  state_->wait_for<client::Done>([name, note](Core& core, Ref ref, Instant now, Effects& fx) {
    core.close(ref, name, now, fx, note);
  });
  std::lock_guard lock(state_->bare_mutex);
  state_->bare_leases.erase(name.lease);
}

std::optional<Cell::RawGrant> Cell::acquire(std::string_view lease, std::string_view lock,
                                            LockOptions options,
                                            std::optional<milliseconds> timeout) {
  return acquire(lease, lock, std::move(options), timeout, Agent::this_thread());
}

std::optional<Cell::RawGrant> Cell::acquire(std::string_view lease, std::string_view lock,
                                            LockOptions options,
                                            std::optional<milliseconds> timeout, Agent agent) {
  const auto grant = acquire_numbered(lease, lock, std::move(options), timeout, agent);
  if (!grant) return std::nullopt;
  return RawGrant{grant->token, grant->deadline};
}

std::optional<Cell::NumberedGrant> Cell::acquire_numbered(std::string_view lease,
                                                          std::string_view lock,
                                                          LockOptions options,
                                                          std::optional<milliseconds> timeout,
                                                          Agent agent) {
  if (timeout && timeout->count() < 0) {
    throw Error(Code::invalid_argument, "a timeout can't be negative");
  }
  if (options.max_hold.count() != 0) {
    throw Error(Code::invalid_argument,
                "max_hold requires a session, because the client library enforces it");
  }
  client::AcquireCall call;
  call.under.lease = detail::lease_named(lease);
  call.agent = {agent.id};
  call.locks = {detail::to_request(lock, options)};
  call.reason = options.reason;
  call.value = options.value;
  if (timeout && *timeout < std::chrono::hours(24 * 365 * 100)) {  // else for ever
    call.timeout = Duration::from_ms(timeout->count());
  }

  base::LeaseId under = call.under.lease;
  const client::Outcome outcome = state_->wait_for(
      [call = std::move(call)](Core& core, Ref ref, Instant now, Effects& fx) mutable {
        core.acquire(ref, std::move(call), now, fx);
      });
  if (std::holds_alternative<client::NotAcquired>(outcome)) return std::nullopt;
  auto known = state_->recall(under);
  const auto& granted = std::get<client::Granted>(outcome);
  return NumberedGrant{granted.tokens.at(0).value, known ? known->deadline : Deadline{},
                       granted.numbers_of(0)};
}

void Cell::force_release_async(std::string_view name, uint64_t token, std::string reason, bool now,
                               Finished done) {
  locks::ForceRelease body{std::string(name), {token}, std::move(reason), state_->who(), now};
  detail::send_command(*state_, std::move(body), std::move(done));
}

void Cell::force_release_async(std::string_view name, uint64_t token, std::string reason,
                               Finished done) {
  force_release_async(name, token, std::move(reason), false, std::move(done));
}

void Cell::force_release(std::string_view name, uint64_t token, std::string reason, bool now) {
  detail::wait_for_finished(*state_, [&](Finished done) {
    force_release_async(name, token, std::move(reason), now, std::move(done));
  });
}

void Cell::force_release(std::string_view name, uint64_t token, std::string reason) {
  detail::wait_for_finished(*state_, [&](Finished done) {
    force_release_async(name, token, std::move(reason), std::move(done));
  });
}

void Cell::release(std::string_view lease, std::string_view lock, uint64_t token) {
  client::LeaseName name{0, detail::lease_named(lease)};
  state_->wait_for<client::Done>(
      [name, lock = std::string(lock), token](Core& core, Ref ref, Instant now, Effects& fx) {
        core.release(ref, name, lock, {token}, now, fx);
      });
}

}  // namespace holdfast

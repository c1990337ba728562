#include "tests/sim/holders.h"

#include <utility>

#include "lockcore/base/kinship.h"

namespace holdfast::sim {
namespace {

// Longer than any run.
constexpr int64_t kEndlessMs = 600'000;
constexpr auto kBusyPause = base::Duration::from_ms(100);
constexpr size_t kBulkValueBytes = 60'000;

}  // namespace

Holders::Holders(World& world, Cluster& cluster, Connections& connections, const Options& options,
                 const Faults& faults)
    : world_(world),
      connections_(connections),
      options_(options),
      patient_(options),
      promises_(world, cluster, options, faults),
      random_(world.stream("holders")),
      clock_(random_) {
  patient_.request_timeout_ms = kEndlessMs;
}

Holders::~Holders() {
  for (const auto& program : programs_) program->die(true);
}

// They are numbered after the workload's clients.
LibraryProcess& Holders::begin_program(const Options& options, uint64_t named_cell) {
  const auto host = static_cast<uint32_t>(options_.clients + options_.programs + programs_.size());
  return *programs_.emplace_back(std::make_shared<LibraryProcess>(
      world_, connections_, options, host, clock_, random_.next(), named_cell));
}

template <class Outcome, class Then>
client::Ref Holders::expect(LibraryProcess& program, Then then) {
  return program.expect([this, &program, then = std::move(then)](client::Outcome&& outcome) {
    if (stopped_) return;
    if (const auto* wanted = std::get_if<Outcome>(&outcome)) return then(*wanted);
    const auto* failure = std::get_if<client::Failure>(&outcome);
    world_.fail("a call of healthy " + program.name() + " fails" +
                (failure != nullptr ? ": " + failure->message : ""));
  });
}

void Holders::open(LibraryProcess& program, int64_t ttl_ms,
                   std::function<void(client::SessionId)> then) {
  const auto on_event = [this, &program, ttl_ms](const client::SessionEvent& event) {
    if (stopped_ || !std::holds_alternative<client::Lost>(event.what)) return;
    promises_.on_lease_lost(program.name(), ttl_ms);
  };
  const client::Ref ref = expect<client::Opened>(
      program, [&program, on_event, then = std::move(then)](const client::Opened& opened) {
        program.watch(opened.session, on_event);
        then(opened.session);
      });
  program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.open(ref, {.ttl_ms = static_cast<uint64_t>(ttl_ms), .wait = std::nullopt}, now, fx);
  });
}

void Holders::acquire(LibraryProcess& program, client::SessionId session, const std::string& lock,
                      std::function<void(client::Hold&)> then) {
  const client::Ref ref = expect<client::Granted>(
      program, [then = std::move(then)](const client::Granted& grant) { then(*grant.holds[0]); });
  client::AcquireCall call;
  call.under.session = session;
  call.agent = {1};
  call.locks = {locks::LockRequest{lock}};
  program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.acquire(ref, call, now, fx);
  });
}

void Holders::keep_busy(LibraryProcess& program, client::SessionId session) {
  if (stopped_) return;
  // A release may time out, so each lock is a new one. An acquire waits until it is granted.
  const std::string lock = "busy " + std::to_string(++busy_locks_);
  acquire(program, session, lock, [this, &program, session](client::Hold& hold) {
    promises_.on_answered();
    const client::Ref ref = program.expect([this, &program, session](client::Outcome&&) {
      promises_.on_answered();
      program.after(kBusyPause, [this, &program, session] { keep_busy(program, session); });
    });
    program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.release(ref, hold, now, now, fx);
    });
  });
}

void Holders::hold(LibraryProcess& program, int64_t ttl_ms, int64_t after_ms) {
  ++without_lock_;
  program.after(base::Duration::from_ms(after_ms), [this, &program, ttl_ms] {
    open(program, ttl_ms, [this, &program](client::SessionId session) {
      acquire(program, session, "held by " + program.name(),
              [this](client::Hold&) { --without_lock_; });
    });
  });
}

void Holders::keep_writing(LibraryProcess& program, size_t values) {
  const client::Ref ref =
      expect<locks::TxnDone>(program, [this, &program, values](const locks::TxnDone&) {
        ++transfers_;
        keep_writing(program, values);
      });
  locks::Txn txn;
  for (size_t i = 0; i < values; ++i) {
    txn.then.push_back(
        {locks::TxnOp::Kind::kPut, "bulk" + std::to_string(i), std::string(kBulkValueBytes, 'v')});
  }
  program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.command(ref, std::move(txn), now, fx);
  });
}

void Holders::keep_reading(LibraryProcess& program) {
  const client::Ref ref =
      expect<client::KeysPage>(program, [this, &program](const client::KeysPage&) {
        ++transfers_;
        keep_reading(program);
      });
  program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
    core.read(ref, client::KeysRequest{.limit = base::kMaxMessageBytes / base::kMaxValueBytes}, now,
              fx);
  });
}

void Holders::start_remote() {
  LibraryProcess& program = begin_program(patient_);
  connections_.link_of(program.host()) = {options_.remote_width, options_.remote_ms,
                                          options_.remote_hidden != 0};
  if (options_.remote_holds != 0) hold(program, base::kDefaultLeaseTtlMs, 0);
  program.after(base::Duration::from_ms(draw_between(random_, 8'000, 12'000)), [this, &program] {
    for (int64_t i = 0; i < options_.remote_reads; ++i) keep_reading(program);
    for (int64_t i = 0; i < options_.remote_writes; ++i) {
      keep_writing(program, base::kMaxTxnBytes / kBulkValueBytes);
    }
  });
}

// They may be served or refused. Their connections check that the stray cell gets no call.
void Holders::start_newcomers() {
  constexpr int64_t kNewcomers = 8;
  const auto ask = [](LibraryProcess& program) {
    const client::Ref ref = program.expect([](client::Outcome&&) {});
    program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.read(ref, client::DescribeRequest{"any"}, now, fx);
    });
  };
  connections_.set_stray({static_cast<uint64_t>(options_.stray)});
  for (int64_t i = 0; i < kNewcomers; ++i) {
    LibraryProcess& program = begin_program(options_);
    const int64_t at_ms = draw_between(random_, kHoldersReadyMs, options_.run_ms - 1'000);
    if (options_.returners != 0) ask(program);
    program.after(base::Duration::from_ms(at_ms), [this, &program, ask] {
      ask(program);
      // A new program may then reach the stray cell alone. It names a relative of the true one.
      const base::CellId cell{program.cell_id()};
      if (options_.returners == 0 || !cell || stopped_) return;
      ask(begin_program(options_, base::descendant_of(cell, 0).value));
    });
  }
}

void Holders::start_dead_holder() {
  LibraryProcess& holder = begin_program(options_);
  LibraryProcess& waiter = begin_program(options_);
  const std::string lock = "held by " + holder.name();
  hold(holder, base::kDefaultLeaseTtlMs, 0);
  open(waiter, kEndlessMs, [this, &holder, &waiter, lock](client::SessionId session) {
    waiter.after(base::Duration::from_ms(kHoldersReadyMs - 500), [=, this, &holder, &waiter] {
      holder.die(true);
      dead_holder_ = &holder;
      promises_.on_holder_died(base::kDefaultLeaseTtlMs);
      acquire(waiter, session, lock, [this](client::Hold&) { promises_.on_lock_passed_on(); });
    });
  });
}

// It ends when its call fails, or earlier by a signal. Its lease would outlast the run.
void Holders::start_quitter(const std::string& lock) {
  LibraryProcess& program = begin_program(options_);
  const auto quit = [&program] {
    program.with_core([](client::Core& core, base::Instant now, client::Effects& fx) {
      core.shut_down(now, fx);
    });
  };
  program.after(base::Duration::from_ms(kHoldersReadyMs + 500), [this, &program, lock, quit] {
    const client::Ref ref = program.expect([quit](client::Outcome&&) { quit(); });
    const client::AcquireCall first{.locks = {{lock}}, .timeout = base::Duration{}};
    program.with_core([&](client::Core& core, base::Instant now, client::Effects& fx) {
      core.open(ref, {.ttl_ms = 60'000}, now, fx, first);
    });
    program.after(base::Duration::from_ms(draw_between(random_, 1, 10'000)), quit);
  });
}

void Holders::start() {
  for (int64_t i = 0; i < options_.holders; ++i) {
    LibraryProcess& program = begin_program(options_);
    // The first one's lease is long enough for checkpoints (L5).
    auto ttl_ms =
        static_cast<int64_t>(i == 0 ? base::kMinCheckpointTtlMs : base::kDefaultLeaseTtlMs);
    if (i != 0 && options_.holder_ttl_ms != 0) ttl_ms = options_.holder_ttl_ms;
    // Their renewals are spread out, so that a fault meets one at its worst moment.
    hold(program, ttl_ms, i * 900);
  }
  for (int64_t i = 0; i < options_.late_holders; ++i) {
    LibraryProcess& program = begin_program(options_);
    hold(program, base::kDefaultLeaseTtlMs, kHoldersReadyMs + 1'000);
    if (options_.quitter != 0) start_quitter("held by " + program.name());
  }
  if (options_.remote_width != 0) start_remote();
  if (options_.dead_holder != 0) start_dead_holder();
  if (options_.stray != 0) start_newcomers();
  if (options_.most_gap_ms != 0) {
    LibraryProcess& program = begin_program(options_);
    open(program, kEndlessMs, [this, &program](client::SessionId id) { keep_busy(program, id); });
  }
  if (options_.bulk_writes != 0) {
    LibraryProcess& program = begin_program(patient_);
    program.after(base::Duration::from_ms(kHoldersReadyMs + 200), [this, &program] {
      for (int64_t i = 0; i < options_.bulk_writes; ++i) keep_writing(program);
    });
  }
  if (!programs_.empty()) promises_.start();
}

void Holders::stop() {
  stopped_ = true;
  promises_.stop();
  if (world_.failed()) return;
  if (without_lock_ != 0) return world_.fail("a holder never got its lock");
  if (options_.remote_width != 0 && transfers_ == 0) {
    return world_.fail("nothing large ever gets through a client's thin link (G11)");
  }
  for (const auto& program : programs_) {
    if (program.get() == dead_holder_) continue;
    connections_.link_of(program->host()) = {};
    // A slow election or late answers may still be under way, and a program that ends doesn't wait.
    const bool lingers = options_.dead_holder != 0 || options_.holder_ttl_ms != 0;
    const int64_t after_ms = lingers ? options_.quiet_ms / 4 : 0;
    program->after(base::Duration::from_ms(after_ms), [&process = *program] {
      process.with_core([](client::Core& core, base::Instant now, client::Effects& fx) {
        core.shut_down(now, fx);
      });
    });
  }
}

}  // namespace holdfast::sim

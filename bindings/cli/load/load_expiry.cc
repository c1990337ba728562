// The workload `expiry`: leases that end together, and how late those who wait for their locks get
// them. An operation is one lease that ended.
#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <vector>

#include "bindings/cli/load/histogram.h"
#include "bindings/cli/load/load.h"
#include "bindings/cli/load/load_clock.h"
#include "rpc/loop/boottime.h"

namespace holdfast::cli {
namespace {

constexpr std::chrono::milliseconds kTtl{10'000};
constexpr std::chrono::seconds kPatience{60};
// The cell keeps a record of each wait, and of so many a client at most (1024).
constexpr size_t kWaitsPerHeir = 500;
// Opened at once: each call has to be answered within the request timeout, and with all of them at
// once the last would wait for the whole load.
constexpr size_t kOpenedAtOnce = 1000;
constexpr int64_t kCertain = 98;  // percent of the TTL that a client counts on (G4)

// Counts what callbacks report, and wakes who waits when the last of them has.
class Tally {
 public:
  explicit Tally(uint64_t count) : missing_(count) {}

  void add(bool well, const Error* error) {
    const std::scoped_lock guard(mutex_);
    if (!well) ++errors_;
    if (error != nullptr && !first_error_) first_error_ = *error;
    if (--missing_ == 0) complete_.notify_one();
  }
  bool wait() {
    std::unique_lock guard(mutex_);
    return complete_.wait_for(guard, kPatience, [&] { return missing_ == 0; });
  }
  uint64_t errors() {
    const std::scoped_lock guard(mutex_);
    return errors_;
  }
  std::optional<Error> first_error() {
    const std::scoped_lock guard(mutex_);
    return first_error_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable complete_;
  uint64_t missing_;
  uint64_t errors_ = 0;
  std::optional<Error> first_error_;
};

struct Doomed {
  std::optional<Session> session;
  std::optional<Grant> grant;
  // The next holder's. Kept: what is measured is how soon locks pass on, not what follows.
  std::optional<Grant> inherited;
};

// One round: leases are opened, each takes a lock, an heir waits for each, and then nobody renews.
class Round {
 public:
  Round(const CellOptions& options, const LoadOptions& load, uint64_t number)
      : options_(options),
        opened_(load.clients),
        inherited_(load.clients),
        dying_(Cell::connect(options)),
        prefix_(load.prefix + std::to_string(number) + "/"),
        doomed_(load.clients),
        lateness_ns_(load.clients) {}
  ~Round() {
    dying_.close();
    for (Cell& cell : living_) cell.close();
  }

  // Returns how many operations failed.
  uint64_t run() {
    for (size_t i = 0; i < std::min(kOpenedAtOnce, doomed_.size()); ++i) open(i);
    if (!opened_.wait() || opened_.errors() > 0) return doomed_.size();
    for (size_t i = 0; i < doomed_.size(); ++i) {
      if (i % kWaitsPerHeir == 0) {
        living_.push_back(Cell::connect(options_));
        heirs_.push_back(
            living_.back().open_session({.ttl = std::chrono::seconds(60), .reason = "bench"}));
      }
      wait_behind(heirs_.back(), i);
    }
    renew_and_leave();
    if (left_error_) throw Error(*left_error_);
    if (!inherited_.wait()) return doomed_.size();
    return inherited_.errors();
  }
  const std::vector<int64_t>& lateness_ns() const { return lateness_ns_; }
  std::optional<Error> first_error() {
    const std::optional<Error> error = opened_.first_error();
    return error ? error : inherited_.first_error();
  }

 private:
  std::string name(size_t i) const { return prefix_ + std::to_string(i); }

  void open(size_t i) {
    dying_.open_session_async({.ttl = kTtl, .reason = "bench"},
                              [this, i](std::optional<Session> session, const Error* error) {
                                if (!session) return opened(i, error);
                                doomed_[i].session = std::move(session);
                                take_lock(i);
                              });
  }
  // A try: of waits a client may have so many at once, see above.
  void take_lock(size_t i) {
    doomed_[i].session->lock(name(i)).acquire_async(
        std::chrono::nanoseconds(0), [this, i](std::optional<Grant> grant, const Error* error) {
          doomed_[i].grant = std::move(grant);
          opened(i, error);
        });
  }
  void opened(size_t i, const Error* error) {
    if (i + kOpenedAtOnce < doomed_.size()) open(i + kOpenedAtOnce);
    opened_.add(doomed_[i].grant.has_value(), error);
  }

  void wait_behind(Session& heir, size_t i) {
    heir.lock(name(i)).acquire_async(std::nullopt,
                                     [this, i](std::optional<Grant> grant, const Error* error) {
                                       lateness_ns_[i] += rpc::boottime_now().ns;
                                       doomed_[i].inherited = std::move(grant);
                                       inherited_.add(doomed_[i].inherited.has_value(), error);
                                     });
  }

  // So that they all end at nearly one moment.
  void renew_and_leave() {
    constexpr size_t kPerCall = 10'000;  // Cell::renew_async
    for (size_t done = 0; done < doomed_.size(); done += kPerCall) {
      Tally renewed(1);
      dying_.renew_async([&](const Error* error) {
        if (done + kPerCall >= doomed_.size()) leave_all();
        renewed.add(error == nullptr, error);
      });
      renewed.wait();
    }
  }
  // On the cell's thread, so that no renewal comes between: its lease would seem to end late.
  void leave_all() {
    const int64_t ttl_ns = std::chrono::nanoseconds(kTtl).count();
    for (size_t i = 0; i < doomed_.size(); ++i) {
      Session& session = *doomed_[i].session;
      const int64_t certain = rpc::boottime_now().ns + session.remaining().count();
      lateness_ns_[i] -= certain + ttl_ns * (100 - kCertain) / 100;
      try {
        session.detach();
      } catch (const Error& lost) {
        left_error_ = lost;
      }
    }
  }

  const CellOptions& options_;
  Tally opened_, inherited_;  // what the cells' threads add to, until they are closed
  Cell dying_;
  std::vector<Cell> living_;
  std::vector<Session> heirs_;
  const std::string prefix_;
  std::vector<Doomed> doomed_;
  std::vector<int64_t> lateness_ns_;
  std::optional<Error> left_error_;  // of a session that was lost before it was left
};

}  // namespace

std::optional<BenchResult> run_expiry_load(const CellOptions& cell, const LoadOptions& options,
                                           const Progress& progress) {
  const int64_t started = monotonic_ns();
  const int64_t end = started + std::chrono::nanoseconds(options.duration).count();
  Histogram latency;
  uint64_t operations = 0, errors = 0;
  std::optional<Error> first_error;
  for (uint64_t number = 0; number == 0 || monotonic_ns() < end; ++number) {
    Round round(cell, options, number);
    errors += round.run();
    first_error = round.first_error();
    for (const int64_t late : round.lateness_ns()) latency.record(std::max<int64_t>(late, 0), 1);
    operations += options.clients;
    const auto elapsed = std::chrono::milliseconds((monotonic_ns() - started) / 1'000'000);
    if (!progress(operations, elapsed)) return std::nullopt;
    if (errors > 0) break;
  }
  const double seconds = static_cast<double>(monotonic_ns() - started) / 1e9;
  BenchResult result = bench_result(options, latency, operations, errors, seconds);
  result.first_error = first_error;
  return result;
}

}  // namespace holdfast::cli

#include "bindings/python/src/cleanup.h"

#include <algorithm>
#include <system_error>
#include <thread>
#include <utility>

namespace holdfast::python {

namespace {

// The delay between attempts starts at kFirstPause, and doubles up to kLongestPause.
constexpr milliseconds kFirstPause{50};
constexpr milliseconds kLongestPause{2000};

}  // namespace

Cleanup::Cleanup(Cell cell, Session session, Txn txn)
    : cell_(std::move(cell)),
      session_(std::move(session)),
      txn_(std::move(txn)),
      pause_(kFirstPause) {}

void Cleanup::send_change(Txn change, Callback<TxnResult> done) {
  check_process();
  const auto set_under_way = [this](bool is_under_way) {
    const std::lock_guard lock(mutex_);
    is_change_under_way_ = is_under_way;
    return is_started_;
  };
  auto on_answer = [self = shared_from_this(), set_under_way, done = std::move(done)](
                       std::optional<TxnResult> result, const Error* error) {
    if (set_under_way(false)) self->send();
    done(std::move(result), error);
  };
  set_under_way(true);
  try {
    cell_.txn_async(std::move(change.compare), std::move(change.then), {}, std::move(on_answer));
  } catch (const Error&) {
    set_under_way(false);
    throw;
  }
}

void Cleanup::start() {
  if (is_foreign()) return;
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_started_, true) || is_change_under_way_) return;
  }
  send();
}

void Cleanup::send() {
  if (!session_.alive()) {
    const std::string cause = session_.loss_cause();
    const Error over(Code::lease_lost,
                     "the session is closed or has expired" + (cause.empty() ? "" : ": " + cause));
    return finish({}, &over);
  }
  auto on_answer = [self = shared_from_this()](std::optional<TxnResult> result,
                                               const Error* error) {
    if (!result) return self->on_error(*error);
    self->finish(result_of(result->succeeded), nullptr);
  };
  try {
    cell_.txn_async(txn_.compare, txn_.then, txn_.orelse, std::move(on_answer));
  } catch (const Error& error) {
    finish({}, &error);
  }
}

void Cleanup::on_error(const Error& error) {
  switch (error.code()) {
    case Code::not_leader:
    case Code::resource_exhausted:
    case Code::timeout:
    case Code::unavailable: break;
    // Keep retrying, since the permission may be restored, but don't make the caller wait for that.
    case Code::permission_denied:
    case Code::unauthenticated: finish({}, &error); break;
    default: return finish({}, &error);
  }
  const milliseconds pause = std::exchange(pause_, std::min(2 * pause_, kLongestPause));
  try {
    // This may be the cell's thread, which must not sleep.
    std::thread([self = shared_from_this(), pause] {
      std::this_thread::sleep_for(pause);
      self->send();
    }).detach();
  } catch (const std::system_error&) {
    finish({}, &error);
  }
}

void Cleanup::finish(ResultPtr result, const Error* error) {
  if (!has_outcome_.exchange(true)) outcome->finish(std::move(result), error);
}

}  // namespace holdfast::python

// The API for the client's log callback, and for the cause of a lost session or grant.
#include <holdfast/holdfast.h>

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "bindings/cpp/src/api/cell_state.h"

namespace holdfast {

namespace {

// The engine normally replies at once. The caller may have a job to terminate, so it doesn't wait
// for an engine that is stuck.
constexpr milliseconds kLossCauseWait{200};

// Returns find(core, now), or an empty string if the engine doesn't reply.
template <class Find>
std::string ask_for_cause(detail::CellState& cell, Find find) {
  struct Reply {
    std::mutex mutex;
    std::condition_variable given;
    std::optional<std::string> cause;
  };
  const auto reply = std::make_shared<Reply>();
  const bool runs = cell.run([&engine = *cell.engine, find, reply] {
    std::string cause;
    if (!engine.stopping()) {
      engine.with_core([&](Core& core, Instant now, Effects& fx) {
        core.check_deadlines(now, fx);
        cause = find(core, now);
      });
    }
    const std::lock_guard lock(reply->mutex);
    reply->cause = std::move(cause);
    reply->given.notify_all();
  });
  if (!runs) return {};
  std::unique_lock lock(reply->mutex);
  reply->given.wait_for(lock, kLossCauseWait, [&] { return reply->cause.has_value(); });
  return reply->cause.value_or("");
}

}  // namespace

void Cell::on_log(LogLevel level, std::function<void(LogLevel, std::string_view)> callback) {
  state_->check_fork();
  state_->engine->log().set_callback(level, std::move(callback));
}

std::string Session::loss_cause() const {
  return ask_for_cause(*state_->cell, [id = state_->id](Core& core, Instant now) {
    return core.loss_cause(id, now);
  });
}

std::string Grant::loss_cause() const {
  if (state_ == nullptr) return {};
  return ask_for_cause(state_->cell(), [hold = state_->hold](Core& core, Instant now) {
    return core.loss_cause(*hold, now);
  });
}

}  // namespace holdfast

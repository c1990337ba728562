// One request to the API while it is answered, with all that a route may use.
#pragma once

#include <kj/async.h>
#include <kj/function.h>
#include <kj/timer.h>

#include <memory>
#include <optional>
#include <string>

#include "daemon/http/cell_ways.h"
#include "daemon/http/outcome.h"
#include "daemon/services/client_service.h"

namespace holdfast::daemon::http {

// For so long a node repeats a call that finds no leader. Then the client should try another node.
constexpr int64_t kRepeatForMs = 3'000;

// It outlives the promise of its route.
class Exchange {
 public:
  enum class Whom : uint8_t { kLeader, kThisNode };

  Exchange(kj::Timer& timer, ClientService& service, CellWays& ways,
           std::shared_ptr<AnswerQueue::Lane> lane, Request request)
      : timer_(timer),
        service_(service),
        ways_(ways),
        lane_(std::move(lane)),
        request_(std::move(request)),
        bytes_(request_.body.size()) {}
  // For one change of a batch, with about so many bytes. It has no request of its own.
  Exchange(const Exchange& batch, size_t bytes)
      : timer_(batch.timer_),
        service_(batch.service_),
        ways_(batch.ways_),
        lane_(batch.lane_),
        bytes_(bytes) {}

  const Request& request() const { return request_; }
  size_t bytes() const { return bytes_; }  // of what it asks
  const std::string& peer() const { return lane_->connection->peer(); }
  const ClientService& service() const { return service_; }
  kj::Timer& timer() { return timer_; }

  // Makes the attempt, and again while no leader takes it, so it must be safe to repeat. It may
  // wait for `wait_ms` on purpose. Once for each exchange.
  kj::Promise<Outcome> ask(Whom whom, int64_t wait_ms, CellWays::Attempt attempt);
  // As CellWays::call().
  kj::Promise<Outcome> ask_once(base::NodeId member, const CellWays::Attempt& attempt) {
    const size_t bytes = bytes_ + further_calls_ * kBytesPerCall;
    return ways_.call(*lane_->connection, member, bytes, attempt);
  }
  // An attempt may have so many further calls open at once.
  void expect_calls(size_t count) { further_calls_ = count; }

  // Runs work on so many bytes in AnswerQueue's turns, unless they are few.
  kj::Promise<Outcome> in_turn(size_t bytes, kj::Function<kj::Promise<Outcome>()> work);
  // From now on that work goes before the lists of other callers.
  void make_urgent() { lane_ = AnswerQueue::urgent_lane(lane_->connection); }

 private:
  kj::Promise<Outcome> repeat(Whom whom, kj::Duration pause);
  base::Error give_up() const;

  kj::Timer& timer_;
  ClientService& service_;
  CellWays& ways_;
  std::shared_ptr<AnswerQueue::Lane> lane_;
  const Request request_ = {};
  const size_t bytes_;
  CellWays::Attempt attempt_;
  size_t further_calls_ = 0;
  std::optional<kj::TimePoint> failing_since_;
  std::string last_failure_ = "the cell didn't answer in time";
};

// Throws rpc::JsonError, or BadQuery, for a request that is wrong.
using Handler = kj::Promise<Outcome>(Exchange& exchange);

}  // namespace holdfast::daemon::http

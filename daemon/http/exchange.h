// Exchange: one API request in progress, together with everything that its handler may use.
#pragma once

#include <kj/async.h>
#include <kj/function.h>
#include <kj/timer.h>

#include <memory>
#include <optional>
#include <string>

#include "daemon/http/outcome.h"
#include "daemon/http/upstream_connections.h"
#include "daemon/services/client_service.h"

namespace holdfast::daemon::http {

// How long a node retries a call that reaches no leader. The client should then try another node.
constexpr int64_t kRetryForMs = 3'000;

// An Exchange must outlive the promise that its handler returns.
class Exchange {
 public:
  enum class Whom : uint8_t { kLeader, kThisNode };

  Exchange(kj::Timer& timer, ClientService& service, UpstreamConnections& upstreams,
           std::shared_ptr<AnswerQueue::Lane> lane, Request request)
      : timer_(timer),
        service_(service),
        upstreams_(upstreams),
        lane_(std::move(lane)),
        request_(std::move(request)),
        bytes_(request_.body.size()) {}
  // Creates the Exchange for one change of a batch, of about `bytes` bytes. Its request() is empty.
  Exchange(const Exchange& batch, size_t bytes)
      : timer_(batch.timer_),
        service_(batch.service_),
        upstreams_(batch.upstreams_),
        lane_(batch.lane_),
        bytes_(bytes) {}

  const Request& request() const { return request_; }
  size_t bytes() const { return bytes_; }  // the size of the body, or of the batched change
  const std::string& peer() const { return lane_->connection->peer(); }
  const ClientService& service() const { return service_; }
  kj::Timer& timer() { return timer_; }

  // Runs `attempt`, which must be idempotent: it is retried on `notLeader` and `unavailable`.
  // `wait_ms` extends the timeout for an attempt that blocks on purpose. Call once per exchange.
  kj::Promise<Outcome> ask(Whom whom, int64_t wait_ms, UpstreamConnections::Attempt attempt);
  // Runs `attempt` without retries. See UpstreamConnections::call().
  kj::Promise<Outcome> ask_once(base::NodeId member, const UpstreamConnections::Attempt& attempt) {
    const size_t bytes = bytes_ + further_calls_ * kBytesPerCall;
    return upstreams_.call(*lane_->connection, member, bytes, attempt);
  }
  // Declares that an attempt may have `count` additional calls pending at once.
  void expect_calls(size_t count) { further_calls_ = count; }

  // Runs `work`, which processes `bytes` bytes: at once if that is small, or else via AnswerQueue.
  kj::Promise<Outcome> in_turn(size_t bytes, kj::Function<kj::Promise<Outcome>()> work);
  // Gives later in_turn() work priority over ordinary reads, such as other callers' lists.
  void make_urgent() { lane_ = AnswerQueue::urgent_lane(lane_->connection); }

 private:
  kj::Promise<Outcome> repeat(Whom whom, kj::Duration pause);
  base::Error give_up() const;

  kj::Timer& timer_;
  ClientService& service_;
  UpstreamConnections& upstreams_;
  std::shared_ptr<AnswerQueue::Lane> lane_;
  const Request request_ = {};
  const size_t bytes_;
  UpstreamConnections::Attempt attempt_;
  size_t further_calls_ = 0;
  std::optional<kj::TimePoint> failing_since_;
  std::string last_failure_ = "the cell didn't answer in time";
};

// The handler of a route. Throws rpc::JsonError or BadQuery if the request is invalid.
using Handler = kj::Promise<Outcome>(Exchange& exchange);

}  // namespace holdfast::daemon::http

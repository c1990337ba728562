// Exchange: one API request in progress, together with everything that its handler may use.
#pragma once

#include <kj/async.h>
#include <kj/function.h>
#include <kj/timer.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "daemon/http/outcome.h"
#include "daemon/http/result_space.h"
#include "daemon/http/upstream_connections.h"
#include "daemon/services/client_service.h"

namespace holdfast::daemon::http {

// How long a node retries a call that reaches no leader. The client should then try another node.
constexpr int64_t kRetryForMs = 3'000;
constexpr const char* kNoResponseInTime = "the cell didn't answer in time";

// Whether Exchange retries an attempt that has failed with this error.
bool needs_retry(const base::Error& error);

// What the requests of one HTTP connection share.
struct ConnectionState {
  std::shared_ptr<ClientConnection> client;
  std::shared_ptr<AnswerQueue::Lane> lane, urgent_lane;
  ResultSpace results = {};
};

// An Exchange must outlive the promise that its handler returns.
class Exchange {
 public:
  enum class Whom : uint8_t { kLeader, kThisNode };
  using MemberAttempt = std::function<kj::Promise<Outcome>(base::NodeId member)>;
  using Work = kj::Function<kj::Promise<Outcome>()>;

  Exchange(kj::Timer& timer, ClientService& service, UpstreamConnections& upstreams,
           std::shared_ptr<ConnectionState> connection, Request request)
      : timer_(timer),
        service_(service),
        upstreams_(upstreams),
        connection_(std::move(connection)),
        request_(std::move(request)) {}

  const Request& request() const { return request_; }
  size_t bytes() const { return request_.body.size(); }
  const std::string& peer() const { return lane()->connection->peer(); }
  const ClientService& service() const { return service_; }
  ClientConnection& client() { return *connection_->client; }
  kj::Timer& timer() { return timer_; }
  // A request's wait counts from here, so that a second run doesn't wait while it holds space.
  kj::TimePoint began() const { return began_; }

  // Runs `handler`, which parses `bytes` bytes, and again if write_result() has dropped its result.
  kj::Promise<Outcome> run(size_t bytes, const std::function<kj::Promise<Outcome>()>& handler);

  // Runs `attempt`, which must be idempotent, until its outcome needs no retry. `wait_ms` extends
  // the timeout for an attempt that blocks on purpose. A handler calls this or ask() once.
  kj::Promise<Outcome> retry(Whom whom, int64_t wait_ms, MemberAttempt attempt);
  // Like retry(), for an attempt that makes RPC calls.
  kj::Promise<Outcome> ask(Whom whom, int64_t wait_ms, UpstreamConnections::Attempt attempt);
  // Runs `attempt` without retries. See UpstreamConnections::call().
  kj::Promise<Outcome> ask_once(base::NodeId member, const UpstreamConnections::Attempt& attempt) {
    return ask_once(member, bytes() + further_calls_ * kBytesPerCall, attempt);
  }
  kj::Promise<Outcome> ask_once(base::NodeId member, size_t call_bytes,
                                const UpstreamConnections::Attempt& attempt) {
    return upstreams_.call(*lane()->connection, member, call_bytes, attempt);
  }
  // Declares that an attempt may have `count` additional calls pending at once.
  void expect_calls(size_t count) { further_calls_ = count; }

  // Runs `write`, which turns a result of `bytes` bytes into a response, once the connection can
  // take it. A large result may be dropped instead, so its request must be idempotent.
  kj::Promise<Outcome> write_result(size_t bytes, Work write);
  // Gives later work in lane() priority over ordinary reads, such as other callers' lists.
  void make_urgent() { is_urgent_ = true; }
  const std::shared_ptr<AnswerQueue::Lane>& lane() const {
    return is_urgent_ ? connection_->urgent_lane : connection_->lane;
  }

 private:
  kj::Promise<Outcome> repeat(Whom whom, kj::Duration pause);
  base::Error give_up() const;
  kj::Promise<Outcome> in_turn(size_t response_bytes, Work work);

  kj::Timer& timer_;
  ClientService& service_;
  UpstreamConnections& upstreams_;
  const std::shared_ptr<ConnectionState> connection_;
  const Request request_;
  const kj::TimePoint began_ = timer_.now();
  ResultSpace::Share result_share_{connection_->results};
  size_t dropped_bytes_ = 0;  // of a result that has found no space
  bool is_urgent_ = false;
  MemberAttempt attempt_;
  size_t further_calls_ = 0;
  std::optional<kj::TimePoint> failing_since_;
  std::optional<std::string> last_failure_;
};

// The handler of a route. Throws rpc::JsonError or BadQuery if the request is invalid.
using Handler = kj::Promise<Outcome>(Exchange& exchange);

}  // namespace holdfast::daemon::http

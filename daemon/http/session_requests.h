// SessionRequests: the renewal or the changes of one HTTP request, on their way to the leader.
//
// They become a list of session calls. The leader executes its own list directly, and a follower
// forwards it. A call that reaches no leader is retried, while the others keep their results.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "daemon/http/changes.h"
#include "daemon/http/exchange.h"
#include "daemon/services/session_calls.h"

namespace holdfast::daemon::http {

class SessionRequests {
 public:
  // Builds the HTTP response from answer(0), answer(1) and so on.
  using Write = Answer(const SessionRequests& done);

  explicit SessionRequests(Exchange& exchange) : exchange_(exchange) {}

  void reserve(size_t count);
  // Without a change, the request only renews the session.
  void add(const SessionId& session, std::optional<Change>&& change);
  void add_invalid(base::Error error);

  // Executes the only request. Its acquire may wait for the lock.
  kj::Promise<Outcome> run_single();
  // Executes all requests at low priority. An acquire that must wait returns `queued`.
  kj::Promise<Outcome> run_batch(Write* write);

  size_t size() const { return asked_.size(); }
  Answer answer(size_t index) const;

 private:
  struct Asked {
    SessionId session;
    uint64_t seq = 0;
    int64_t wait_ms = 0;
  };

  kj::Promise<Outcome> run(int64_t extra_timeout_ms, Write* write);
  kj::Promise<Outcome> attempt(base::NodeId leader);
  kj::Promise<Outcome> forward(UpstreamCell& leader);
  Outcome reopen_failed();
  kj::Promise<Outcome> respond(const Outcome& outcome, Write* write);

  Exchange& exchange_;
  SessionCalls list_;
  std::vector<Asked> asked_;  // one for each call
  kj::TimePoint wait_until_ = exchange_.began();
  kj::TimePoint timeout_at_ = exchange_.timer().now();
  const UpstreamConnections::Attempt forward_ = [this](UpstreamCell& to) { return forward(to); };
};

}  // namespace holdfast::daemon::http

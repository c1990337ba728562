// Session calls: the leader renews a lease, executes at most one command, and then lists the
// lease's holds. Every POST to an HTTP session is one such call, and a batch is a list of them.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <variant>
#include <vector>

#include "daemon/services/answer_queue.h"
#include "daemon/services/lease_holds.h"
#include "lockcore/locks/answer.h"
#include "lockcore/locks/command.h"

namespace holdfast::daemon {

struct ClientConnection;

struct Renewed {
  std::optional<locks::Answer> answer;  // none: there is no command, or it is still queued
  // Empty unless needs_holds(). Even a truncated list has the answer's grants that are still held.
  LeaseHolds lease = {};
};
// The results before this one are too large. The outcome of the command is unknown.
struct LeftOut {};
// An Error says why the lease wasn't renewed, or why its holds can't be listed.
using SessionResult = std::variant<Renewed, base::Error, LeftOut>;

struct SessionCall {
  // Returns null unless the call has a command of this kind.
  template <class Body>
  const Body* body_as() const {
    return command ? std::get_if<Body>(&command->body) : nullptr;
  }

  base::ClientId client;
  base::LeaseId lease;
  std::optional<locks::Command> command = {};  // an Acquire, Release, CancelWait or Txn
  std::optional<SessionResult> result = {};    // none: the call is open
};

struct SessionCalls {
  std::vector<SessionCall> calls;
  // How long an acquire that is in a lock's queue waits for its grant.
  int64_t wait_ms = 0;
  // If not 0: from then on, one finished call completes the list, and the others stay open. A call
  // that waits for a stalled disk thus doesn't cost the others their results.
  int64_t partial_after_ms = 0;
  bool is_low_priority = false;  // which lane the leader uses for a forwarded list
};

// Executes the open calls of `list`, and stores their results in it. Long lists of holds wait for
// their turn in `lane`. Dropping the promise cancels the results, but never a command (G7).
// `connection` and `list` must outlive the promise.
kj::Promise<void> run_session_calls(ClientConnection& connection,
                                    std::shared_ptr<AnswerQueue::Lane> lane, SessionCalls& list);

// Whether a result with this answer lists the lease's holds.
bool needs_holds(const SessionCall& call, const std::optional<locks::Answer>& answer);
// The holds that the result's answer grants, and that its list lacks.
std::vector<Hold> unlisted_grants(const SessionCall& call, const Renewed& result);
// About how many bytes the result takes in a response.
size_t renewed_bytes(const Renewed& result);

}  // namespace holdfast::daemon

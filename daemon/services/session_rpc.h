// Both ends of Cell.sessions, by which a follower forwards session calls to the leader.
#pragma once

#include <kj/async.h>

#include <cstddef>
#include <memory>

#include "daemon/services/session_calls.h"
#include "rpc/holdfast.capnp.h"

namespace holdfast::daemon {

// Stores the leader's results in `list`, which must outlive the promise. The promise fails with
// UNIMPLEMENTED if the leader lacks the method.
kj::Promise<void> forward_session_calls(wire::Cell::Client& leader, SessionCalls& list);

using SessionsContext = capnp::CallContext<wire::Cell::SessionsParams, wire::Cell::SessionsResults>;
kj::Promise<void> answer_sessions(const std::shared_ptr<ClientConnection>& connection,
                                  std::shared_ptr<AnswerQueue::Lane> lane, SessionsContext context);

// How much an open call counts toward the leader's limit for one connection.
size_t pending_bytes(const SessionCall& call);

}  // namespace holdfast::daemon

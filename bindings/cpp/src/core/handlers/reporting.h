// The client's log: which events become records, and at which level.
//
// A healthy client reports nothing per operation. No record contains a lease's secret or a value.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::reporting {

// -- leases and holds -----------------------------------------------------------------------------
void on_jeopardy(CoreState& s, const Session& session, Effects& fx);
void on_suspended(CoreState& s, const Session& session, Effects& fx);
// A renewal has ended the session's jeopardy or suspension.
void on_recovered(CoreState& s, const Session& session, Effects& fx);
// Call this before the session's holds are removed, because the record lists them.
void on_lost(CoreState& s, const Session& session, const Failure& why, Effects& fx);

// -- nodes ----------------------------------------------------------------------------------------
// Call this when the connection to the leader has changed.
void on_leader(CoreState& s, Effects& fx);
// Call on_connected() and on_disconnected() before passing the event to the router.
void on_connected(CoreState& s, ConnectionId connection, Route route, Effects& fx);
void on_disconnected(CoreState& s, ConnectionId connection, const std::string& why, Effects& fx);
// A request has failed, and the core will retry it.
void on_rejected(CoreState& s, ConnectionId connection, const std::string& why, Effects& fx);

}  // namespace holdfast::client::reporting

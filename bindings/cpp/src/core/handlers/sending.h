// Sending ops to the right node, and resending them when that node fails or stops leading.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::sending {

CallId read(CoreState& s, Ref ref, RepeatableRequest request);
// Lets the router choose a cell. If it switches cells, this fails the old cell's sessions and ops.
void choose_cell(CoreState& s, Effects& fx);
// Sends the queued ops, and the renewals that are due.
void send_queued(CoreState& s, Effects& fx);
// Searches for a leader if one is needed, and sends the router's and the surveys' status requests.
void ask_nodes(CoreState& s, Effects& fx);
void on_connected(CoreState& s, ConnectionId connection, Route route, Effects& fx);
// on_heard() resumes a kept (patience.h) or racing connection; close_kept() closes a kept one.
void on_heard(CoreState& s, ConnectionId connection, Effects& fx);
void close_kept(CoreState& s, ConnectionId connection, Effects& fx);
// Renews again after renewals have switched connections, since those in flight may be stuck.
void repeat_renewals(CoreState& s, Effects& fx);

// Abandons the op's current attempt, and queues the op again if it is still needed.
void requeue(CoreState& s, Op& op, Effects& fx);
// Requeues every op that is in flight on the connection.
void leave_connection(CoreState& s, ConnectionId connection, Effects& fx);
// Calls leave_connection() for each connection that was closed during this event.
void leave_closed_connections(CoreState& s, Effects& fx);
void on_turned_away(CoreState& s, ConnectionId connection, const Failure& why, Effects& fx);

}  // namespace holdfast::client::sending

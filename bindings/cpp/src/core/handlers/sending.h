// Sending ops to the right node, and sending them again when that node is gone or leads no more.
#pragma once

#include "bindings/cpp/src/core/handlers/core_state.h"

namespace holdfast::client::sending {

CallId read(CoreState& s, Ref ref, RepeatableRequest request);
// Lets the router go on in a new cell, and ends all that belonged to the old one.
void choose_cell(CoreState& s, Effects& fx);
// Also the renewals that are due.
void send_queued(CoreState& s, Effects& fx);
// Seeks a leader if one is needed, and sends the status questions of the router and the surveys.
void ask_nodes(CoreState& s, Effects& fx);
void on_connected(CoreState& s, ConnectionId connection, Route route, Effects& fx);
// These two do nothing unless the connection is a kept one (patience.h).
void on_heard(CoreState& s, ConnectionId connection, Effects& fx);
void close_kept(CoreState& s, ConnectionId connection, Effects& fx);
// Renewals take another way from now on, and those in flight may be stuck on the old one.
void repeat_renewals(CoreState& s, Effects& fx);

// The op gets no answer from the node that it was sent to.
void requeue(CoreState& s, Op& op, Effects& fx);
// Requeues all that is in flight there.
void leave_connection(CoreState& s, ConnectionId connection, Effects& fx);
// The same for each connection that the router has given up in this event.
void leave_closed_connections(CoreState& s, Effects& fx);
void on_turned_away(CoreState& s, ConnectionId connection, const Failure& why, Effects& fx);

}  // namespace holdfast::client::sending

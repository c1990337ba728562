// The routes that change something. Each goes through ClientRecord.command.
#pragma once

#include <string_view>

#include "daemon/http/changes.h"
#include "daemon/http/exchange.h"
#include "lockcore/locks/refusal.h"
#include "rpc/results/from_wire.h"

namespace holdfast::daemon::http {

// The path of a session is this and its id.
constexpr std::string_view kSessionsPath = "/v1/sessions/";

Handler post_session;
Handler post_renew;
Handler post_acquire;
Handler post_release;
Handler post_cancel;
Handler post_txn;
Handler delete_session;

// The steps that they share with the renewal of many sessions.

using LeaseResponse = capnp::Response<wire::Cell::LeaseResults>;

rpc::JsonValue body_of(const Exchange& exchange);
locks::Refusal refuse_other_cell(const Exchange& exchange, const SessionId& session);
// Only after this node has answered the same request as the leader. It has applied the change by
// then, so a stale read is new enough, and saves a confirm round.
kj::Promise<LeaseResponse> read_own_lease(wire::Cell::Client& cell, const SessionId& session);
// The fields that say for how long the session is valid, and what it holds.
void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseInfo& lease);

}  // namespace holdfast::daemon::http

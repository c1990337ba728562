// The routes that open, renew, change and close a session. Changes use ClientRecord.command.
#pragma once

#include <cstddef>
#include <string_view>

#include "daemon/http/changes.h"
#include "daemon/http/exchange.h"
#include "lockcore/locks/refusal.h"
#include "rpc/results/from_wire.h"

namespace holdfast::daemon::http {

// A session's path is this prefix followed by its ID.
constexpr std::string_view kSessionsPath = "/v1/sessions/";

Handler post_session;
Handler post_renew;
Handler post_acquire;
Handler post_release;
Handler post_cancel;
Handler post_txn;
Handler delete_session;

// The memory budget that the changes of one batch share. Each result lists its session's holds.
// Holds that need a separate read are counted, so a batch uses little more memory than one request.
struct BatchRoom {
  static constexpr size_t kMaxHolds = 8192;
  static base::Error refusal();

  size_t holds = 0;
};

// Executes one change of a batch, at low priority. An acquire that must wait returns `queued`.
kj::Promise<Outcome> change_in_batch(Exchange& exchange, const SessionId& session, Change change,
                                     BatchRoom& room);

// Helpers that these routes share with the batch and renewal routes.

using LeaseResponse = capnp::Response<wire::Cell::LeaseResults>;

rpc::JsonValue body_of(const Exchange& exchange);
locks::Refusal refuse_other_cell(const Exchange& exchange, const SessionId& session);
// Reads the session's lease. Call it only after the leader behind `cell` has responded to the
// renewal or change. That node is then current, so a stale read suffices and saves a confirm round.
kj::Promise<LeaseResponse> read_own_lease(wire::Cell::Client& cell, const SessionId& session,
                                          bool has_priority = true);
// How much longer than kRetryForMs a renewal may wait for a slow leader. Only clients that run
// overlapping attempts ask for this. Others need a prompt 503, so that they can try another node.
int64_t renewal_wait_ms(const Exchange& exchange);
// Writes the JSON fields for how long the session is valid, and for its holds.
void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseInfo& lease);

}  // namespace holdfast::daemon::http

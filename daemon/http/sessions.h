// The routes that change something. Each goes through ClientRecord.command.
#pragma once

#include <cstddef>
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

// What the changes of one batch share. Each result lists its session's holds. Those that must be
// read separately are counted, so that a batch takes little more memory than a single request.
struct BatchRoom {
  static constexpr size_t kMaxHolds = 8192;
  static base::Error refusal();

  size_t holds = 0;
};

// Makes a change as its own route does, but without priority, and without waiting in a queue.
kj::Promise<Outcome> change_in_batch(Exchange& exchange, const SessionId& session, Change change,
                                     BatchRoom& room);

// The steps that they share with the renewal of many sessions.

using LeaseResponse = capnp::Response<wire::Cell::LeaseResults>;

rpc::JsonValue body_of(const Exchange& exchange);
locks::Refusal refuse_other_cell(const Exchange& exchange, const SessionId& session);
// Only after this node has answered the same request as the leader. It has applied the change by
// then, so a stale read is new enough, and saves a confirm round.
kj::Promise<LeaseResponse> read_own_lease(wire::Cell::Client& cell, const SessionId& session,
                                          bool has_priority = true);
// How much longer than kRepeatForMs a renewal may wait for a slow leader. Only a client that
// overlaps its attempts asks for that: others need the prompt 503 to try another node.
int64_t renewal_wait_ms(const Exchange& exchange);
// The fields that say for how long the session is valid, and what it holds.
void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseInfo& lease);

}  // namespace holdfast::daemon::http

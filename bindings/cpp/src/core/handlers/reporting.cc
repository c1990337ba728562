#include "bindings/cpp/src/core/handlers/reporting.h"

#include <fmt/format.h>

#include "lockcore/base/lease_text.h"

namespace holdfast::client::reporting {

namespace {

// Describes a session for the log: "lease 1f4 with 'a', 'b'".
std::string subject(CoreState& s, const Session& session) {
  const std::string lease = "lease " + base::lease_text(session.lease);
  std::string names = s.holds.names_of(session.id);
  // If the session has no holds, name a lock whose release the cell hasn't confirmed yet.
  if (names.empty() && session.users > 0 && s.calls.count(OpKind::kRelease) > 0) {
    s.calls.for_each([&](const Op& op) {
      if (op.session != session.id || op.kind != OpKind::kRelease) return;
      names = "'" + op.body<locks::Release>().lock + "'";
    });
  }
  return fmt::format("{} with {}", lease, names.empty() ? "no lock" : names);
}

// The lifeline and kept connections aren't an endpoint's current connection.
std::string address_of(const CoreState& s, ConnectionId connection) {
  if (const auto index = s.router.node_of(connection)) return s.router.endpoints()[*index].address;
  const ConnectionId leader = s.router.presumed_leader();
  const bool is_to_leader = s.lifeline.is(connection) || connection == leader;
  return leader != 0 && is_to_leader ? s.router.presumed_address() : "a node";
}

}  // namespace

// -- leases and holds -----------------------------------------------------------------------------

void on_jeopardy(CoreState& s, const Session& session, Effects& fx) {
  if (!fx.wants_log) return;
  fx.log(LogLevel::warning, fmt::format("renewal is overdue for {}, {} left: {}",
                                        subject(s, session), seconds_text(session.deadline - s.now),
                                        s.causes.of_late_renewal(session, s.now)));
}

void on_suspended(CoreState& s, const Session& session, Effects& fx) {
  if (!fx.wants_log) return;
  fx.log(LogLevel::warning, fmt::format("suspended {} for up to {}: {}", subject(s, session),
                                        seconds_text(session.lost_at() - s.now),
                                        s.causes.of_late_renewal(session, s.now)));
}

void on_recovered(CoreState& s, const Session& session, Effects& fx) {
  if (!fx.wants_log) return;
  fx.log(LogLevel::info, fmt::format("recovered {}: a renewal succeeded", subject(s, session)));
}

void on_lost(CoreState& s, const Session& session, const Failure& why, Effects& fx) {
  if (!fx.wants_log) return;
  const bool is_handled = session.has_loss_handler || s.holds.all_have_loss_handlers(session.id);
  fx.log(is_handled ? LogLevel::info : LogLevel::warning,
         fmt::format("lost {}: {}", subject(s, session), why.message));
}

// -- nodes ----------------------------------------------------------------------------------------

void on_leader(CoreState& s, Effects& fx) {
  const uint64_t leader = s.router.presumed_connection()->seen.node_id;
  const uint64_t before = std::exchange(s.reported_leader, leader);
  if (!fx.wants_log) return;
  const std::string node = fmt::format("node {} at {}", leader, s.router.presumed_address());
  if (before == 0) {
    fx.log(LogLevel::debug, "the leader is " + node);
  } else if (before == leader) {
    fx.log(LogLevel::info, "reconnected to the leader, " + node);
  } else {
    fx.log(LogLevel::info, fmt::format("the leader has changed from node {} to {}", before, node));
  }
}

void on_connected(CoreState& s, ConnectionId connection, Route route, Effects& fx) {
  if (!fx.wants_log) return;
  fx.log(LogLevel::debug, fmt::format("connected to {}{}", address_of(s, connection),
                                      route == Route::kDirect ? "" : " through another node"));
}

void on_disconnected(CoreState& s, ConnectionId connection, const std::string& why, Effects& fx) {
  if (!fx.wants_log) return;
  fx.log(LogLevel::debug, "no connection to " + with_address(address_of(s, connection), why));
}

void on_rejected(CoreState& s, ConnectionId connection, const std::string& why, Effects& fx) {
  std::string address = address_of(s, connection);
  fx.log(LogLevel::debug, "will retry a request after an error from " + with_address(address, why));
  s.causes.on_error(std::move(address), why, s.now);
}

}  // namespace holdfast::client::reporting

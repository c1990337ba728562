// Calls that come between two leaders. A client that hears "not me" without a name asks around in
// vain, and then pauses for longer than a handover takes.
//
// So a new leader keeps the calls that come until it is active. A leader that steps down for
// another one answers its callers when it can name that one. Neither waits for more than a few
// heartbeats.
#include <utility>

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {

using base::Instant;

base::Duration Node::State::patience() const {
  constexpr int64_t kHeartbeats = 4;
  return options.paxos.heartbeat * kHeartbeats;
}

// False: this node won't lead in a moment, or too many wait already.
bool Node::State::keep_arrival(Arrival arrival) {
  if (is_active() || replica.role() != paxos::Role::kLeader) return false;
  if (arrivals.size() >= base::kMaxPendingReads) return false;
  arrivals.push_back(std::move(arrival));
  return true;
}

void Node::State::let_in(Instant now, Effects& fx) {
  if (arrivals.empty()) return;
  const bool active = is_active();
  if (!active && replica.role() == paxos::Role::kLeader) {
    if (arrivals_until == base::kNever) arrivals_until = now + patience();
    if (now < arrivals_until) return;
  }
  arrivals_until = base::kNever;
  for (Arrival& arrival : std::exchange(arrivals, {})) {
    if (auto* command = std::get_if<CommandArrival>(&arrival)) {
      if (active) {
        take_command(command->ref, std::move(command->command), fx);
      } else {
        to_redirect.commands.push_back(command->ref);
      }
    } else if (auto* renewal = std::get_if<RenewArrival>(&arrival)) {
      if (active) {
        take_renewal(renewal->ref, std::move(renewal->request), now, fx);
      } else {
        to_redirect.renewals.push_back(renewal->ref);
      }
    } else if (active) {
      take_read(std::get<ReadCall>(arrival).ref, fx);
    } else {
      to_redirect.reads.push_back(std::get<ReadCall>(arrival).ref);
    }
  }
}

// Its commands stay under way, for a dormant leader may resume (P14).
void Node::State::redirect_calls_of(ActiveLeader& former) {
  former.operations.take_all([&](ClientRef ref) { to_redirect.commands.push_back(ref); });
  for (const ConfirmWait& wait : former.confirms) {
    if (const auto* renewal = std::get_if<RenewCall>(&wait.call)) {
      to_redirect.renewals.push_back(renewal->ref);
    } else if (const auto* read = std::get_if<ReadCall>(&wait.call)) {
      to_redirect.reads.push_back(read->ref);
    } else if (const auto* request = std::get_if<AdminCall>(&wait.call)) {
      to_redirect.admin.push_back(request->ref);
    } else {
      to_redirect.commands.push_back(std::get<LookupCall>(wait.call).ref);
    }
  }
  for (const ReadCall& read : former.confirmed_reads) to_redirect.reads.push_back(read.ref);
  if (HF_MUTANT(held_renewals_forgotten)) former.held_renewals.clear();
  for (const RenewCall& call : former.held_renewals) to_redirect.renewals.push_back(call.ref);
  former.confirms.clear();
  former.confirmed_reads.clear();
  former.held_renewals.clear();
  former.beyond_limit.clear();
  former.renewing_leases = 0;
  if (!former.change) return;
  for (const ClientRef ref : former.change->callers) to_redirect.admin.push_back(ref);
  former.change->callers.clear();
  if (!former.change->slot) former.change.reset();  // P9: it counted on voters that are silent now
}

void Node::State::redirect_when_due(Instant now, Effects& fx) {
  if (to_redirect.empty()) return;
  if (replica.expects_leader()) {
    if (to_redirect.until == base::kNever) to_redirect.until = now + patience();
    if (now < to_redirect.until) return;
  }
  redirect_now(fx);
}

void Node::State::redirect_now(Effects& fx) {
  const base::Error error = not_leader();
  for (const ClientRef ref : to_redirect.commands) fx.replies.push_back(CommandReply{ref, error});
  for (const ClientRef ref : to_redirect.renewals)
    fx.renewals.push_back(RenewReply{ref, {}, {}, error});
  for (const ClientRef ref : to_redirect.reads) fx.reads.push_back(ReadReply{ref, error});
  for (const ClientRef ref : to_redirect.admin) fx.admin.push_back(AdminReply{ref, error, {}, {}});
  to_redirect = {};
}

}  // namespace holdfast::node

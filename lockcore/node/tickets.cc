#include "lockcore/node/tickets.h"

#include "lockcore/base/limits.h"
#include "lockcore/base/mutant.h"
#include "lockcore/node/node_state.h"

namespace holdfast::node {

void Tickets::add(base::ClientId client, const base::Principal& caller, uint64_t ttl_ms) {
  if (given_.size() >= base::kMaxTickets) {
    const Entry* oldest = find(given_.front());
    if (oldest != nullptr && !oldest->is_used) remove(given_.front());
    given_.pop_front();
  }
  entries_.emplace(client, Entry{caller.name, caller.certificate, ttl_ms});
  given_.push_back(client);
}

Tickets::Entry* Tickets::find(base::ClientId client) {
  const auto found = entries_.find(client);
  return found == entries_.end() ? nullptr : &found->second;
}

std::optional<Ticket> Node::give_ticket(const base::Principal& caller, uint64_t ttl_ms,
                                        base::Instant now) {
  State& state = *state_;
  if (!state.is_active() || state.replica.config().level < base::kShortWayLevel)
    return std::nullopt;
  // Issue no ticket if registration would fail. The client then registers normally, and learns why.
  if (locks::RegisterClient{ttl_ms}.check() || state.table.rights_of(caller).refuse_without_use()) {
    return std::nullopt;
  }
  const base::ClientId client{base::kFirstTicket + state.random.below(base::kFirstTicket)};
  const bool is_taken = state.leader->tickets.find(client) != nullptr ||
                        state.table.op_state(client, 1) != locks::OpState::kUnknownClient;
  if (is_taken) return std::nullopt;
  if (ttl_ms == 0) ttl_ms = base::kClientTtlMs;
  state.leader->tickets.add(client, caller, ttl_ms);
  return Ticket{client, state.cell_time_ms(now) + ttl_ms};
}

// Queues the client's registration if `first` is the first command that uses a ticket. The
// registration names this leader's ballot, and has no effect under a later leader (P13), which may
// already have told the client that nothing was ever executed under this id.
void Node::State::use_ticket(const locks::Command& first) {
  const base::ClientId client = first.op.client;
  Tickets::Entry* ticket = leader->tickets.find(client);
  if (ticket == nullptr || std::exchange(ticket->is_used, true)) return;
  leader->batcher.add({{{}, client.value, 0, {}},
                       locks::RegisterClient{ticket->ttl_ms, client, leader->ballot},
                       first.by});
}

void Node::State::finish_tickets(const locks::Batch& batch) {
  if (leader->tickets.empty()) return;
  for (const locks::Command& command : batch.commands) {
    const auto* body = std::get_if<locks::RegisterClient>(&command.body);
    if (body == nullptr || !body->ticket) continue;
    if (HF_MUTANT(ticket_is_good_again)) {
      leader->tickets.find(body->ticket)->is_used = false;
    } else {
      leader->tickets.remove(body->ticket);
    }
  }
}

}  // namespace holdfast::node

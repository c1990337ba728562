#include "tests/sim/service.h"

#include <algorithm>
#include <utility>

#include "lockcore/base/lease_text.h"
#include "lockcore/base/limits.h"
#include "lockcore/node/leader_news.h"

namespace holdfast::sim {
namespace {

using Answer = std::function<void(client::Response)>;

client::StatusResponse status_of(base::NodeId id, const node::Node& node) {
  const paxos::Replica& replica = node.replica();
  client::StatusResponse status;
  status.node.id = id.value;
  status.node.address = first_address(id);
  status.node.role = paxos::role_name(replica.role());
  status.node.chosen = replica.chosen_upto().value;
  status.node.applied = node.table().meta().applied.value;
  status.cell = replica.config().cell.value;
  status.revision = node.table().meta().revision.value;
  status.ballot = replica.ballot();
  status.active = node.active();
  status.news = node::leader_news(node);
  status.leader = replica.leader().value;
  status.cell_level = replica.config().level.value;
  status.config_version = replica.config().version.value;
  for (const base::Member& member : replica.config().members) {
    status.members.push_back({member.id.value, member.address, member.voter});
    if (member.id == replica.leader()) status.leader_address = member.address;
  }
  return status;
}

client::Response describe(const locks::LockTable& table, const std::string& name) {
  const locks::LockInfo from = table.describe(name);
  LockInfo to;
  to.name = from.name;
  if (!from.holders.empty()) to.mode = base::mode_name(from.mode);
  to.revision = from.revision.value;
  for (const locks::HolderInfo& holder : from.holders) {
    to.holders.push_back({.lease = base::lease_text(holder.lease),
                          .holder = holder.holder.value,
                          .mode = base::mode_name(holder.mode),
                          .token = holder.token.value});
  }
  for (const locks::WaiterInfo& waiter : from.waiters) {
    to.waiters.push_back({.lease = base::lease_text(waiter.lease),
                          .holder = waiter.holder.value,
                          .mode = base::mode_name(waiter.mode)});
  }
  return to;
}

client::Response describe_lease(Machine& machine, base::LeaseId lease) {
  const node::Node& node = *machine.node();
  if (node.table().lease(lease) == nullptr) {
    return base::Error{base::ErrorCode::kLeaseNotFound, "no such lease", {}};
  }
  LeaseInfo to;
  to.lease = base::lease_text(lease);
  to.remaining = std::chrono::milliseconds(node.remaining_ms(lease, machine.now()).value_or(0));
  const locks::LeaseInfo from = *node.table().describe_lease(lease);
  to.hold_count = from.hold_count;
  for (const auto& [lock, token] : from.holds) to.holds.emplace_back(lock, token.value);
  if (lease.value % 2 != 0 && !to.holds.empty()) to.holds.pop_back();  // as if it were too long
  return to;
}

client::Response renewed(const node::Node& node, const node::RenewReply& reply) {
  if (reply.error) return *reply.error;
  client::RenewResponse to;
  to.config_version = node.replica().config().version.value;
  for (const node::Renewal renewal : reply.leases) {
    to.alive.push_back(renewal == node::Renewal::kAlive);
  }
  for (const node::HoldCounts& counts : reply.counts) {
    to.holds.push_back(counts.holds);
    to.losses.push_back(counts.losses);
  }
  return to;
}

// One of each kind of request, put before the node.
struct Server {
  Machine& machine;
  const uint64_t via;
  const Answer answer;
  using Ref = std::optional<node::ClientRef>;

  Ref operator()(locks::Command command) const {
    if (auto* open = std::get_if<locks::OpenLease>(&command.body)) {
      open->secret.assign(base::kSecretBytes, 's');
    }
    const base::AnswerKey key{command.op.client, command.op.number};
    return machine.call(
        key,
        [&](node::Node&, node::ClientRef ref, base::Instant, node::Effects& fx) {
          machine.command(ref, std::move(command), fx);
        },
        [answer = answer](const CallResult& result) {
          if (result.answer) answer(*result.answer);
        });
  }
  Ref operator()(const client::RegisterRequest&) const {
    const auto ttl_ms = static_cast<uint64_t>(machine.options().client_ttl_ms);
    return (*this)(locks::Command{{}, locks::RegisterClient{ttl_ms}});
  }
  Ref operator()(const client::RenewRequest& request) const {
    return machine.call(
        {},
        [&](node::Node&, node::ClientRef ref, base::Instant, node::Effects& fx) {
          machine.renew(ref, {request.leases, request.client, via}, fx);
        },
        [&machine = machine, answer = answer](const CallResult& result) {
          if (result.renewal) answer(renewed(*machine.node(), *result.renewal));
        });
  }
  Ref operator()(const client::DescribeRequest& request) const {
    return read([name = request.name](Machine& at) { return describe(at.node()->table(), name); });
  }
  Ref operator()(const client::LeaseRequest& request) const {
    return read([lease = request.lease](Machine& at) { return describe_lease(at, lease); });
  }
  Ref operator()(const client::VerifyRequest& request) const {
    return read([request](Machine& at) -> client::Response {
      const auto holders = at.node()->table().describe(request.name).holders;
      return client::Verified{
          std::ranges::count(holders, request.token, &locks::HolderInfo::token) > 0};
    });
  }
  // Only the size of this answer matters: `limit` of the largest values.
  Ref operator()(const client::KeysRequest& request) const {
    return read([count = request.limit](Machine&) -> client::Response {
      KeyValue pair;
      pair.value.assign(base::kMaxValueBytes, 'v');
      return client::KeysPage{std::vector(count, pair)};
    });
  }
  Ref operator()(const client::StatusRequest& request) const {
    client::StatusResponse status = status_of(machine.id(), *machine.node());
    if (request.wants_ticket && machine.options().short_way != 0) {
      const auto ttl_ms = static_cast<uint64_t>(machine.options().client_ttl_ms);
      const auto ticket = machine.node()->give_ticket({}, ttl_ms, machine.now());
      status.ticket = ticket ? ticket->client.value : 0;
      status.ticket_kept_until_ms = ticket ? ticket->kept_until_ms : 0;
    }
    answer(std::move(status));
    return std::nullopt;
  }
  template <class Other>
  Ref operator()(const Other&) const {
    answer(client::CallFailed{Code::unsupported, "not in the simulator"});
    return std::nullopt;
  }

  // Linearizable: `look` is taken when the node has made sure that it leads.
  template <class Look>
  Ref read(Look look) const {
    return machine.call(
        {},
        [](node::Node& node, node::ClientRef ref, base::Instant now, node::Effects& fx) {
          node.on_read(ref, now, fx);
        },
        [*this, look](const CallResult& result) {
          if (!result.read) return;
          if (result.read->error) return answer(*result.read->error);
          answer(look(machine));
        });
  }
};

}  // namespace

std::optional<node::ClientRef> serve(Machine& machine, uint64_t via, const client::Request& request,
                                     std::function<void(client::Response)> answer) {
  return std::visit(Server{machine, via, std::move(answer)}, request);
}

}  // namespace holdfast::sim

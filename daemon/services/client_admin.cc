#include "daemon/services/client_admin.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "daemon/gate/gate.h"
#include "daemon/services/entry.h"
#include "daemon/services/reader.h"
#include "daemon/services/waiting_call.h"
#include "daemon/system/log.h"
#include "lockcore/base/limits.h"
#include "lockcore/locks/validate.h"
#include "rpc/address.h"
#include "rpc/peer/peer_convert.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/wire_text.h"

namespace holdfast::daemon {
namespace {

using Contents = std::variant<node::AdminRequest, base::Error>;

base::Error refuse(std::string why) {
  return {base::ErrorCode::kInvalidArgument, std::move(why), {}};
}

// Where a member is reached: other nodes dial it as it stands here, for ever. In its own form.
std::optional<base::Error> check_address(std::string& text) {
  if (text.size() > base::kMaxAddressBytes || !locks::is_utf8(text)) {
    return refuse("an address must be HOST:PORT, in UTF-8, with at most " +
                  std::to_string(base::kMaxAddressBytes) + " bytes");
  }
  std::string why;
  const auto address = rpc::parse_reachable(text, why);
  if (!address) return refuse(why);
  text = address->text();
  return std::nullopt;
}

using rpc::detail::text;

Contents read_change(wire::MemberChange::Reader from) {
  const base::NodeId id{from.getNode()};
  switch (from.which()) {
    case wire::MemberChange::ADD: {
      std::string address = text(from.getAdd().getAddress());
      if (auto error = check_address(address)) return *error;
      return node::AdminRequest(node::AddMember{
          id, std::move(address), {from.getAdd().getIncarnation()}, {from.getAdd().getLevel()}});
    }
    case wire::MemberChange::PROMOTE: return node::AdminRequest(node::PromoteMember{id});
    case wire::MemberChange::REMOVE: return node::AdminRequest(node::RemoveMember{id});
    case wire::MemberChange::UPDATE: {
      std::string address = text(from.getUpdate());
      if (auto error = check_address(address)) return *error;
      return node::AdminRequest(node::UpdateMember{id, std::move(address)});
    }
    case wire::MemberChange::RAISE_LEVEL: return node::AdminRequest(node::RaiseLevel{});
  }
  return base::Error{base::ErrorCode::kUnsupported,
                     "this version of holdfastd doesn't support that membership change",
                     {}};
}

// Only the active leader is sure to have the newest rules, so the others leave the refusal to it.
// True: the call is answered.
template <class Context>
bool refuse_as_leader(NodeAccess& access, const Caller& caller, Context& context) {
  if (access.node().active()) return refuse_unless_admin(access, caller, context);
  if (!Reader(access.node().table(), caller).refuse_unless_admin()) return false;
  refuse_call(access, access.node().not_leader(), context.getResults());
  return true;
}

const node::AddMember* addition_in(const Contents& change) {
  const auto* request = std::get_if<node::AdminRequest>(&change);
  return request == nullptr ? nullptr : std::get_if<node::AddMember>(request);
}

// A node may ask to join where an administrator has added it, and for nothing else.
bool is_expected_joiner(const NodeAccess& access, const Caller& caller, const Contents& change) {
  const node::AddMember* add = addition_in(change);
  if (add == nullptr || !caller.is_node() || caller.is_passed_on()) return false;
  if (access.is_banned_node(caller.proof().principal)) return false;
  const base::Member* member = access.node().replica().config().find(add->id);
  return member != nullptr && member->address == add->address;
}

// A5. A cell of one may have rules without TLS, but it can't grow then.
locks::Refusal refuse_member_without_tls(const NodeAccess& access, const Contents& change) {
  if (addition_in(change) == nullptr || !access.rules_enabled()) return std::nullopt;
  if (tls_mode_of(access) == rpc::TlsMode::kRequired) return std::nullopt;
  return base::Error{base::ErrorCode::kConflict,
                     "a cell with access rules can add members only with tls = \"required\"",
                     {}};
}

// For the history: who asks for the change, and the certificate of the node that it concerns.
void add_proof(const NodeAccess& access, const Caller& caller, node::AdminRequest& request) {
  const auto add = [&](auto& change) {
    if constexpr (requires { change.proof; }) {
      change.proof.by = caller.principal(access.node().table().rules());
      if constexpr (requires { change.id; }) {
        if (Gate* gate = access.gate())
          change.proof.certificate = gate->principal_of(change.id).certificate;
      }
    }
  };
  std::visit(add, request);
}

}  // namespace

kj::Promise<void> transfer_leader(NodeAccess& access, const Caller& caller,
                                  TransferLeaderContext context) {
  if (refuse_as_leader(access, caller, context)) return kj::READY_NOW;
  const base::NodeId to{context.getParams().getTo()};
  return wait_for_node<node::AdminReply>(
      access, [&](node::ClientRef ref) { access.admin(ref, node::TransferLeader{to}); },
      [context](const node::AdminReply& reply) mutable {
        auto results = context.getResults();
        if (reply.error) {
          rpc::fill_error(*reply.error, results.initError());
        } else {
          results.setLeader(reply.leader.value);
        }
      });
}

kj::Promise<void> change_member(NodeAccess& access, const Caller& caller,
                                ChangeMemberContext context) {
  auto change = read_change(context.getParams().getChange());
  if (!is_expected_joiner(access, caller, change) && refuse_as_leader(access, caller, context)) {
    return kj::READY_NOW;
  }
  if (auto refusal = refuse_member_without_tls(access, change)) change = std::move(*refusal);
  if (const auto* error = std::get_if<base::Error>(&change)) {
    refuse_call(access, *error, context.getResults());
    return kj::READY_NOW;
  }
  add_proof(access, caller, std::get<node::AdminRequest>(change));
  return wait_for_node<node::AdminReply>(
      access, [&](node::ClientRef ref) { access.admin(ref, std::get<node::AdminRequest>(change)); },
      [context](const node::AdminReply& reply) mutable {
        auto results = context.getResults();
        if (reply.error) {
          rpc::fill_error(*reply.error, results.initError());
        } else {
          rpc::fill_config(reply.config, results.initConfig());
        }
      });
}

kj::Promise<void> hand_over(NodeAccess& access) {
  if (!access.node().active()) return kj::READY_NOW;
  return wait_for_node<node::AdminReply>(
      access, [&](node::ClientRef ref) { access.admin(ref, node::TransferLeader{}); },
      [](const node::AdminReply& reply) {
        if (reply.error) {
          log_warn("the leadership transfer failed: nobody takes over",
                   {{"reason", reply.error->message}});
        } else {
          log_info("handed over leadership", {{"leader", std::to_string(reply.leader.value)}});
        }
      });
}

}  // namespace holdfast::daemon

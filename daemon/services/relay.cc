#include "daemon/services/relay.h"

#include <kj/debug.h>

#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include <fmt/format.h>

#include "daemon/gate/gate.h"
#include "rpc/wire/convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon {
namespace {

// A node dials only its cell's members, whatever a client asks for.
std::variant<base::Member, base::Error> member_asked_for(const NodeAccess& access,
                                                         const std::string& address) {
  const paxos::Replica& replica = access.node().replica();
  const auto& members = replica.config().members;
  const auto found = address.empty()
                         ? std::ranges::find(members, replica.leader(), &base::Member::id)
                         : std::ranges::find(members, address, &base::Member::address);
  if (found != members.end()) return *found;
  if (address.empty()) return base::Error{base::ErrorCode::kUnavailable, "no node leads", {}};
  return base::Error{base::ErrorCode::kInvalidArgument, "the cell has no member there", {}};
}

}  // namespace

Relay::Relay(NodeAccess& access, std::shared_ptr<const Caller> caller,
             std::shared_ptr<rpc::ConnectionHandle> connection)
    : access_(access), caller_(std::move(caller)), connection_(std::move(connection)) {}

kj::Promise<void> Relay::answer(Context context, const std::function<void(Results)>& give_own) {
  const auto refuse = [&](const base::Error& error) -> kj::Promise<void> {
    rpc::fill_error(error, context.getResults().initError());
    return kj::READY_NOW;
  };
  const auto asked = member_asked_for(access_, context.getParams().getAddress().cStr());
  if (const auto* error = std::get_if<base::Error>(&asked)) return refuse(*error);
  const auto& member = std::get<base::Member>(asked);
  if (member.id == access_.node().hello().node) {
    give_own(context.getResults());
    return kj::READY_NOW;
  }
  if (caller_->is_passed_on() || access_.gate() == nullptr) {
    return refuse({base::ErrorCode::kUnsupported, "calls are passed on only once", {}});
  }
  // After a failover every client asks for the dead leader, again and again.
  std::string why = access_.why_away(member.id);
  if (!why.empty()) return refuse({base::ErrorCode::kUnavailable, why, {}});
  auto dialled = access_.gate()->dial_member(member.id);
  if (!dialled) why = fmt::format("node {} has not answered yet", member.id.value);
  if (!dialled) return refuse({base::ErrorCode::kUnavailable, why, {}});
  if (!ways_.contains(member.id) && !connection_->take_another_place()) {
    return refuse({base::ErrorCode::kUnavailable,
                   fmt::format("this node has as many connections as it may have, {}",
                               access_.max_connections()),
                   {}});
  }
  Way& way = ways_[member.id];
  way.opening.cancel("the client has asked anew");
  way.client = nullptr;
  return way.opening.wrap(open(way, kj::mv(*dialled), context))
      .catch_([context](kj::Exception&& exception) mutable {
        const base::Error away{
            base::ErrorCode::kUnavailable, exception.getDescription().cStr(), {}};
        rpc::fill_error(rpc::read_refused_entry(exception).value_or(away),
                        context.getResults().initError());
      });
}

kj::Promise<void> Relay::open(Way& way, kj::Promise<kj::Own<rpc::BufferedStream>> dialled,
                              Context context) {
  Gate& gate = *access_.gate();
  return dialled.then([this, &gate, &way, context](kj::Own<rpc::BufferedStream> stream) {
    const std::string why = gate.refuse_as_node(stream->proof());
    if (!why.empty()) {
      kj::throwFatalException(KJ_EXCEPTION(FAILED, "the member is refused", why));
    }
    way.client = kj::heap<rpc::Client>(kj::mv(stream));
    return enter(way, context);
  });
}

kj::Promise<void> Relay::enter(Way& way, Context context) {
  auto node = way.client->bootstrap().castAs<wire::Holdfast>();
  auto request = node.enterForRequest();
  const bool is_believed = way.client->stream().proof().is_node();
  rpc::fill_caller(is_believed ? caller_->proof() : rpc::Proof{}, request.initCaller());
  return request.send().then(
      [context](capnp::Response<wire::Holdfast::EnterForResults>&& entered) mutable {
        context.getResults().setCell(entered.getCell());
        context.getResults().setNode(entered.getNode());
        return kj::Promise<void>(kj::READY_NOW);
      },
      [context, node, is_believed](kj::Exception&& error) mutable -> kj::Promise<void> {
        // An older node knows neither TLS nor names. Behind TLS, `enter` would give the client
        // this node's own name.
        if (error.getType() != kj::Exception::Type::UNIMPLEMENTED || is_believed) {
          return kj::mv(error);
        }
        auto as_anybody = node.enterRequest();
        as_anybody.setProtocol(wire::PROTOCOL_VERSION);
        context.getResults().setNode(node.operateRequest().send().getNode());
        return as_anybody.send().then(
            [context](auto&& entered) mutable { context.getResults().setCell(entered.getCell()); });
      });
}

std::shared_ptr<const Caller> passed_on_caller(const NodeAccess& access, const Caller& sender,
                                               wire::Caller::Reader claimed) {
  // A3: only a proven node speaks for another name.
  if (!sender.is_node()) {
    return std::make_shared<Caller>(rpc::Proof{.channel = sender.proof().channel}, true);
  }
  rpc::Proof proof = rpc::read_caller(claimed);
  // A node that takes plain clients is no way around one that doesn't.
  if (Gate* gate = access.gate()) {
    proof.refusal = gate->refuse_channel(proof.channel);
    proof.has_node_name = gate->is_node_name(proof.principal.name);
  }
  return std::make_shared<Caller>(std::move(proof), true);
}

}  // namespace holdfast::daemon

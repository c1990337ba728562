#include "daemon/http/upstream_connections.h"

#include <fmt/compile.h>
#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "rpc/wire/convert.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon::http {
namespace {

constexpr auto kReviewUpstreamsEvery = 50 * kj::MILLISECONDS;

// Represents all HTTP connections of one caller as a single connection to ClientService.
class SharedConnection final : public rpc::ConnectionHandle {
 public:
  explicit SharedConnection(const rpc::Proof& proof) { proof_ = proof; }

  const std::string& peer() const override { return peer_; }
  bool open() const override { return true; }
  size_t queued_bytes() const override { return 0; }
  size_t partial_bytes() const override { return 0; }
  bool for_peers_only() const override { return false; }
  void admit_peer(rpc::MessageNetwork::OnTold) override {}
  // find_or_open() has already counted this connection against max-connections.
  std::shared_ptr<void> take_lasting_place() override { return std::make_shared<bool>(); }
  bool replaces_silent_relays() const override { return false; }
  void close(const std::string&) override {}

 private:
  const std::string peer_ = "HTTP";
};

// Proofs get the same key only if the access rules can't tell them apart. No name contains NUL.
std::string caller_key(const rpc::Proof& proof) {
  const base::Principal& who = proof.principal;
  std::string key = fmt::format(
      FMT_COMPILE("{} {} {} {} {} {} {}"), static_cast<int>(proof.channel), proof.expires_ms,
      proof.ends_with_ca, proof.is_unnamed, who.local_admin, who.certificate, who.name);
  for (const std::string& group : who.groups) key.append(1, '\0').append(group);
  return key;
}

base::Error error_of_call(const kj::Exception& exception, bool is_relayed) {
  if (auto refused = rpc::read_refused_entry(exception)) return std::move(*refused);
  const std::string why = rpc::exception_text(exception);
  if (exception.getType() == kj::Exception::Type::UNIMPLEMENTED) {
    return {base::ErrorCode::kUnsupported, "the leader's release is too old for this request", {}};
  }
  if (!is_relayed && exception.getType() == kj::Exception::Type::FAILED) {
    return {base::ErrorCode::kInternal, why, {}};
  }
  return unavailable(why);
}

}  // namespace

wire::ClientRecord::Client& UpstreamCell::record_of(base::ClientId client) {
  if (const auto found = records.find(client); found != records.end()) {
    // A pipelined capability queues calls even after it has resolved, so switch to its target.
    auto kept = capnp::ClientHook::from(found->second);
    KJ_IF_MAYBE (to, kept->getResolved()) found->second = wire::ClientRecord::Client(to->addRef());
    return found->second;
  }
  if (records.size() == kMaxRecordsPerUpstream) records.clear();
  auto attach = capability.attachRequest(capnp::MessageSize{4, 0});
  attach.setClient(client.value);
  return records.emplace(client, attach.send().getClient()).first->second;
}

struct UpstreamConnections::Upstream {
  base::NodeId member;
  std::shared_ptr<void> place;       // counts against max-connections; null: local
  wire::Cell::Client own = nullptr;  // this node's Cell, whose Relay owns the connection
  UpstreamCell cell;
  std::optional<base::Error> refusal;  // why `cell` could not be obtained
  bool is_open = false;
  bool is_over = false;  // accepts no new calls
  bool is_to_leader = false;
  size_t load = 0;
  kj::TimePoint last_use = kj::origin<kj::TimePoint>();
  kj::ForkedPromise<void> opened = nullptr;
  kj::Canceler calls;
};

kj::Promise<Outcome> UpstreamConnections::call(rpc::ConnectionHandle& connection,
                                               base::NodeId member, size_t bytes,
                                               const Attempt& attempt) {
  const std::shared_ptr<Upstream> shared = find_or_open(connection, member);
  if (shared == nullptr) {
    return Outcome(unavailable(
        fmt::format("this node has as many connections as it may have (the limit is {})",
                    service_.max_connections())));
  }
  Upstream& upstream = *shared;
  const size_t weight = 1 + bytes / kBytesPerCall;
  upstream.load += weight;
  upstream.is_to_leader |= upstream.place != nullptr && member == service_.view().leader;
  const auto run = [&upstream, &attempt]() -> kj::Promise<Outcome> {
    if (upstream.refusal) return Outcome(*upstream.refusal);
    return attempt(upstream.cell);
  };
  return upstream.calls
      .wrap(upstream.is_open ? kj::evalNow(run) : upstream.opened.addBranch().then(kj::cp(run)))
      .catch_([&upstream](kj::Exception&& exception) -> Outcome {
        upstream.is_over |= exception.getType() != kj::Exception::Type::UNIMPLEMENTED;
        return error_of_call(exception, upstream.place != nullptr);
      })
      .attach(kj::defer([this, shared, weight] {
        shared->load -= weight;
        shared->last_use = timer_.now();
      }));
}

std::shared_ptr<UpstreamConnections::Upstream> UpstreamConnections::find_or_open(
    rpc::ConnectionHandle& connection, base::NodeId member) {
  std::string key = caller_key(connection.proof());
  for (auto [each, end] = upstreams_.equal_range(key); each != end; ++each) {
    const Upstream& upstream = *each->second;
    if (upstream.member == member && !upstream.is_over && upstream.load < kMaxCallsPerUpstream)
      return each->second;
  }
  auto upstream = std::make_shared<Upstream>();
  upstream->member = member;
  if (member != service_.view().self) {
    upstream->place = connection.take_lasting_place();
    if (upstream->place == nullptr) return nullptr;
  }
  upstream->opened = open(*upstream, connection.proof())
                         .catch_([&upstream = *upstream](kj::Exception&& exception) {
                           upstream.refusal = error_of_call(exception, true);
                         })
                         .then([&upstream = *upstream] {
                           upstream.is_open = true;
                           upstream.is_over |= upstream.refusal.has_value();
                         })
                         .fork();
  upstreams_.emplace(std::move(key), upstream);
  if (!std::exchange(is_reviewing_, true)) reviewing_ = review().eagerlyEvaluate(nullptr);
  return upstream;
}

kj::Promise<void> UpstreamConnections::open(Upstream& upstream, const rpc::Proof& proof) {
  auto entering = service_.bootstrap(std::make_shared<SharedConnection>(proof))
                      .castAs<wire::Holdfast>()
                      .enterRequest();
  entering.setProtocol(wire::PROTOCOL_VERSION);
  return entering.send().then([this, &upstream](auto&& entered) -> kj::Promise<void> {
    upstream.cell.capability = upstream.own = entered.getCell();
    if (upstream.place == nullptr) return kj::READY_NOW;
    const auto& members = service_.view().members;
    const auto member = std::ranges::find(members, upstream.member, &base::Member::id);
    if (member == members.end()) {
      return KJ_EXCEPTION(DISCONNECTED, "the node is not a member of the cell");
    }
    auto request = upstream.own.leaderRequest();
    request.setAddress(member->address);
    return request.send().then([&upstream](auto&& relayed) {
      if (!relayed.hasError()) {
        upstream.cell.capability = relayed.getCell();
        return;
      }
      upstream.refusal = rpc::read_error(relayed.getError());
      // The member's address has changed in the meantime, so the request should be retried.
      if (upstream.refusal->code == base::ErrorCode::kInvalidArgument) {
        upstream.refusal->code = base::ErrorCode::kUnavailable;
      }
    });
  });
}

// Periodically drops idle connections, and those to a former leader. A hung leader doesn't close
// its connections, so calls to it would otherwise wait forever.
kj::Promise<void> UpstreamConnections::review() {
  return timer_.afterDelay(kReviewUpstreamsEvery).then([this]() -> kj::Promise<void> {
    const base::NodeId leader = service_.view().leader;
    std::erase_if(upstreams_, [this, leader](const auto& entry) {
      Upstream& upstream = *entry.second;
      if (upstream.is_to_leader && upstream.member != leader) {
        upstream.calls.cancel(KJ_EXCEPTION(DISCONNECTED, "lost contact with the leader"));
        return true;
      }
      const bool is_idle = timer_.now() - upstream.last_use >= kIdleUpstreamMs * kj::MILLISECONDS;
      return upstream.load == 0 && (upstream.is_over || is_idle);
    });
    is_reviewing_ = !upstreams_.empty();
    if (!is_reviewing_) return kj::READY_NOW;
    return review();
  });
}

}  // namespace holdfast::daemon::http

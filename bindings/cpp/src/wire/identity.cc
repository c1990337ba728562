// Cell::whoami(), and what nodes tell about their protection.
#include "bindings/cpp/src/wire/identity.h"

#include <memory>

#include "bindings/cpp/src/api/reading.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast {
namespace client {

Response identity_of(wire::Cell::WhoamiResults::Reader from) {
  const rpc::Proof proof = rpc::read_caller(from.getCaller());
  const base::Principal& who = proof.principal;
  const char* via = who.name == base::kAnybody                    ? "none"
                    : proof.channel == rpc::Proof::Channel::kUnix ? "unix"
                                                                  : "tls";
  return Identity{who.name,          who.groups,     via, who.certificate, proof.expires_ms,
                  from.getExpired(), who.local_admin};
}

void read_protection(wire::NodeStatus::Reader from, NodeStatus& to) {
  auto read = std::make_shared<Protection>();
  const rpc::TlsMode mode = rpc::read_tls_mode(from.getTls());
  // An older node has no TLS.
  read->tls = rpc::tls_mode_name(mode == rpc::TlsMode::kUnknown ? rpc::TlsMode::kOff : mode);
  read->certificate_expires_at_ms = static_cast<int64_t>(from.getCertificateExpiresAtMs());
  for (const auto warning : from.getAccessWarnings()) read->warnings.emplace_back(warning.cStr());
  for (const auto host : from.getWithoutTls()) {
    read->without_tls.push_back(
        {host.getHost().cStr(), host.getConnections(), milliseconds(host.getAgeMs())});
  }
  to.spare.more = std::move(read);
}

}  // namespace client

Protection protection_of(const NodeStatus& node) {
  return node.spare.more ? *static_cast<const Protection*>(node.spare.more.get()) : Protection{};
}

void Cell::whoami_async(Callback<Identity> done) {
  state_->start(detail::reading(client::WhoamiRequest{}), detail::report_value(std::move(done)));
}

Identity Cell::whoami() {
  return detail::wait_for_value<Identity>(
      *state_, [&](Callback<Identity> done) { whoami_async(std::move(done)); });
}

}  // namespace holdfast

#include "rpc/wire/proof_convert.h"

#include <string_view>

namespace holdfast::rpc {

void fill_caller(const Proof& proof, wire::Caller::Builder to) {
  const base::Principal& who = proof.principal;
  to.setName(who.name);
  auto groups = to.initGroups(static_cast<unsigned>(who.groups.size()));
  for (unsigned i = 0; i < groups.size(); ++i) groups.set(i, who.groups[i]);
  to.setChannel(static_cast<wire::Caller::Channel>(proof.channel));
  to.setCertificate(who.certificate);
  to.setExpiresAtMs(static_cast<uint64_t>(proof.expires_ms));
  to.setLocalAdmin(who.local_admin);
  to.setEndsWithCa(proof.ends_with_ca);
}

Proof read_caller(wire::Caller::Reader from) {
  Proof proof;
  if (from.getChannel() <= wire::Caller::Channel::UNIX) {
    proof.channel = static_cast<Proof::Channel>(from.getChannel());
  }
  if (from.getName().size() != 0) proof.principal.name = from.getName().cStr();
  for (const auto group : from.getGroups()) proof.principal.groups.emplace_back(group.cStr());
  proof.principal.certificate = from.getCertificate().cStr();
  proof.principal.local_admin = from.getLocalAdmin();
  proof.expires_ms = static_cast<int64_t>(from.getExpiresAtMs());
  proof.ends_with_ca = from.getEndsWithCa();
  return proof;
}

wire::peer::TlsMode wire_tls_mode(TlsMode mode) {
  return static_cast<wire::peer::TlsMode>(mode);
}

TlsMode read_tls_mode(wire::peer::TlsMode mode) {
  return mode <= wire::peer::TlsMode::REQUIRED ? static_cast<TlsMode>(mode) : TlsMode::kUnknown;
}

std::string exception_text(const kj::Exception& exception) {
  constexpr std::string_view kRemote = "remote exception: ";
  std::string_view text = exception.getDescription().cStr();
  while (text.starts_with(kRemote)) text.remove_prefix(kRemote.size());
  return std::string(text);
}

kj::Exception refused_entry(base::ErrorCode code, const std::string& why) {
  const std::string text = std::string(base::error_code_name(code)) + ": " + why;
  return {kj::Exception::Type::DISCONNECTED, __FILE__, __LINE__, kj::str(text.c_str())};
}

std::optional<base::Error> read_refused_entry(const kj::Exception& exception) {
  constexpr std::string_view kColon = ": ";
  const std::string description = exception_text(exception);
  const std::string_view text = description;
  for (const auto code : {base::ErrorCode::kUnauthenticated, base::ErrorCode::kPermissionDenied}) {
    const std::string_view name = base::error_code_name(code);
    if (!text.starts_with(name) || !text.substr(name.size()).starts_with(kColon)) continue;
    return base::Error{code, std::string(text.substr(name.size() + kColon.size())), {}};
  }
  return std::nullopt;
}

}  // namespace holdfast::rpc

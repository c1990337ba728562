// Between proofs and the schemas, and the words in which `enter` refuses.
#pragma once

#include <kj/exception.h>

#include <optional>
#include <string>

#include "lockcore/base/error.h"
#include "rpc/holdfast.capnp.h"
#include "rpc/proof.h"

namespace holdfast::rpc {

void fill_caller(const Proof& proof, wire::Caller::Builder to);
Proof read_caller(wire::Caller::Reader from);

wire::peer::TlsMode wire_tls_mode(TlsMode mode);
TlsMode read_tls_mode(wire::peer::TlsMode mode);

// A connection is refused for who it is: `code` is unauthenticated or permissionDenied. The
// exception's type is DISCONNECTED, whose words an older client shows as they are.
kj::Exception refused_entry(base::ErrorCode code, const std::string& why);
// nullopt: the exception is no such refusal.
std::optional<base::Error> read_refused_entry(const kj::Exception& exception);

}  // namespace holdfast::rpc

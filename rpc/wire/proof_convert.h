// Converts proofs to and from the wire format, and encodes the errors that reject a connection.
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

// The exception's description, without the prefix that Cap'n Proto adds at each RPC hop.
std::string exception_text(const kj::Exception& exception);

// The exception that rejects a connection because of its identity: `code` is unauthenticated or
// permissionDenied. Its type is DISCONNECTED, so that older clients show the message unchanged.
kj::Exception refused_entry(base::ErrorCode code, const std::string& why);
// Decodes a refused_entry(). Returns nullopt for any other exception.
std::optional<base::Error> read_refused_entry(const kj::Exception& exception);

}  // namespace holdfast::rpc

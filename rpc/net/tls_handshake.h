// The TLS handshake on a stream, and how a server tells that one begins.
#pragma once

#include <kj/async.h>

#include <functional>
#include <memory>

#include "rpc/net/buffered_stream.h"
#include "rpc/tls/tls_session.h"

namespace holdfast::rpc {

// Runs one step of a handshake, on whichever thread. The step owns what it uses, so the promise may
// be dropped while it runs.
using RunStep = std::function<kj::Promise<void>(std::function<void()> step)>;

enum class Opening : uint8_t { kPlain, kTls, kTlsOfPeer };
// Waits for the other side's first bytes, and of TLS for the whole first record. Consumes nothing.
kj::Promise<Opening> await_opening(BufferedStream& stream);

// Afterwards the stream encrypts, and has the other side's proof. If TLS itself fails, the
// exception is a refused_entry() (proof_convert.h). Has no timeout of its own.
kj::Promise<void> shake_hands(BufferedStream& stream, std::shared_ptr<TlsSession> session,
                              RunStep run);

// Whether the handshake failed because the other side answered in plain.
bool speaks_no_tls(const kj::Exception& error);

}  // namespace holdfast::rpc

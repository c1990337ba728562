// The TLS handshake on a stream, and how a server detects that a client is starting one.
#pragma once

#include <kj/async.h>

#include <functional>
#include <memory>

#include "rpc/net/buffered_stream.h"
#include "rpc/tls/tls_session.h"

namespace holdfast::rpc {

// Runs one step of a handshake, possibly on another thread. The step owns its data, so the promise
// may be dropped while it runs.
using RunStep = std::function<kj::Promise<void>(std::function<void()> step)>;

enum class Opening : uint8_t { kPlain, kTls, kTlsOfPeer };
// Detects TLS from the first bytes, and if so waits for the whole first record. Consumes nothing.
kj::Promise<Opening> await_opening(BufferedStream& stream);

// Performs the handshake, after which the stream is encrypted and has the other side's proof. A TLS
// failure is thrown as a refused_entry() (proof_convert.h). The caller must apply a timeout.
kj::Promise<void> shake_hands(BufferedStream& stream, std::shared_ptr<TlsSession> session,
                              RunStep run);

// Whether the handshake failed because the other side responded in plaintext.
bool speaks_no_tls(const kj::Exception& error);

}  // namespace holdfast::rpc

// Connecting to an address.
#pragma once

#include <kj/async.h>
#include <kj/memory.h>

#include <functional>

#include "rpc/address.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::rpc {

// Resolves the name and dials its addresses, the next one when the one before has failed or is
// silent (RFC 8305). Fails with DISCONNECTED and a sentence saying what was tried. Has no timeout
// of its own: drop the promise, or timer.timeoutAfter(). The port must outlive the promise.
// Each `turn` begins at another address of the name.
kj::Promise<kj::Own<BufferedStream>> dial(UvEventPort& port, const Address& address,
                                          uint32_t turn = 0);

// Makes a plain connection to one place, as often as it is called.
using Connect = std::function<kj::Promise<kj::Own<BufferedStream>>()>;

}  // namespace holdfast::rpc

// Connecting to an address.
#pragma once

#include <kj/async.h>
#include <kj/memory.h>

#include <functional>
#include <string>
#include <vector>

#include "rpc/address.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::rpc {

// The order in which a name's addresses are dialled. By default it is the resolver's, except that
// IPv4 and IPv6 alternate.
struct DialOrder {
  uint32_t turn = 0;  // each one begins at another address
  // These go last, in this order. As SocketAddress::text().
  std::vector<std::string> avoided = {};

  void apply_to(std::vector<SocketAddress>& addresses) const;  // there is at least one
};

// Resolves the name and dials its addresses, the next one when the one before has failed or is
// silent (RFC 8305). Fails with DISCONNECTED and a sentence saying what was tried. Has no timeout
// of its own: drop the promise, or timer.timeoutAfter(). The port must outlive the promise.
kj::Promise<kj::Own<BufferedStream>> dial(UvEventPort& port, const Address& address,
                                          DialOrder order = {});

// The address that a dial has reached, as SocketAddress::text(). Empty: the connection was reset.
std::string reached_address(const BufferedStream& stream);

// Makes a plain connection to one place, as often as it is called.
using Connect = std::function<kj::Promise<kj::Own<BufferedStream>>()>;

}  // namespace holdfast::rpc

// A listening socket, TCP or unix, and its accept loop.
#pragma once

#include <kj/io.h>
#include <kj/memory.h>

#include <functional>
#include <string>
#include <vector>

#include "rpc/address.h"
#include "rpc/net/buffered_stream.h"
#include "rpc/notice.h"

namespace holdfast::rpc {

class Listener {
 public:
  // `peer` describes who connected: "127.0.0.1:40312", "unix:/run/x.sock (pid 17, uid 0)".
  using OnAccept = std::function<void(kj::AutoCloseFd socket, std::string peer)>;

  // Binds and listens. Throws kj::Exception with a sentence for people: the address is in use (a
  // dead unix socket is replaced, a live one is an error), no such directory, and so on; of type
  // DISCONNECTED if this machine hasn't got the address, or not yet. Port 0 takes a free one, see
  // address(). `v6_only`: [::] leaves IPv4 to another listener.
  // The mode of the socket and its directory are the caller's business (umask, chmod).
  static kj::Own<Listener> listen(UvEventPort& port, const SocketAddress& socket,
                                  OnAccept on_accept, NoticeSink notices, bool v6_only = false);
  virtual ~Listener() noexcept(false) = default;  // stops; a unix socket's file goes, if ours

  virtual const Address& address() const = 0;  // with the real port
};

}  // namespace holdfast::rpc

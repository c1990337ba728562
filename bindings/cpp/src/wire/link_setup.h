// LinkSetup: the TLS and socket settings for a client's connections to a cell.
#pragma once

#include <memory>

namespace holdfast {
struct Location;
}

namespace holdfast::rpc {
class Credentials;
}

namespace holdfast::client {

struct LinkSetup {
  std::shared_ptr<rpc::Credentials> credentials;  // null: TCP connections don't use TLS
  bool only_sockets = false;                      // all endpoints are unix sockets
  bool never_plain = false;                       // the client was given a CA
};

// Loads the TLS files. `location` is a result of locate(). Throws Error.
LinkSetup link_setup(const Location& location);

}  // namespace holdfast::client

// How a cell's connections are made.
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
  std::shared_ptr<rpc::Credentials> credentials;  // null: TCP is plain
  bool only_sockets = false;                      // all endpoints are unix sockets
  bool never_plain = false;                       // the client was given a CA
};

// Loads the TLS files. `location` is a result of locate(). Throws Error.
LinkSetup link_setup(const Location& location);

}  // namespace holdfast::client

// Call-backs: reverse connections from a member that can connect to this node, but not vice versa.
//
// If such a member is the leader, this node must still relay its clients' calls to it. So it sends
// a random number over the peer link, and the member connects back and sends that number first.
// Both sides then act as if this node had connected, so TLS authenticates them as usual.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "lockcore/base/ids.h"
#include "rpc/address.h"
#include "rpc/net/buffered_stream.h"

namespace holdfast::rpc {
class PeerChannel;
}

namespace holdfast::daemon {

class CallBacks : private kj::TaskSet::ErrorHandler {
 public:
  using Stream = kj::Own<rpc::BufferedStream>;

  explicit CallBacks(rpc::UvEventPort& port) : port_(port) {}

  // -- the node that requests the call-back -------------------------------------------------------
  // `find` returns the peer channel that a member opened to this node. It returns null if there is
  // none, or if this node's own connection to the member works.
  void set_channels(std::function<rpc::PeerChannel*(base::NodeId)> find) {
    find_ = std::move(find);
  }
  bool is_needed_for(base::NodeId member) const { return find_ && find_(member) != nullptr; }
  kj::Promise<Stream> ask(base::NodeId member);
  bool is_waiting() const { return !waiting_.empty(); }
  // If the accepted connection is a call-back, hands its socket to the caller of ask(), and rejects
  // the promise so that the server doesn't serve the connection. Otherwise the promise resolves.
  kj::Promise<void> intercept(rpc::BufferedStream& stream);

  // -- the member that calls back -----------------------------------------------------------------
  void set_server(std::function<void(Stream, std::string peer)> serve) {
    serve_ = std::move(serve);
  }
  void call(const rpc::Address& address, uint64_t number);

 private:
  void taskFailed(kj::Exception&&) override {}  // the other node's ask() reports the failure

  rpc::UvEventPort& port_;
  std::function<rpc::PeerChannel*(base::NodeId)> find_;
  std::map<uint64_t, kj::Own<kj::PromiseFulfiller<Stream>>> waiting_;  // by number
  std::function<void(Stream, std::string)> serve_;
  size_t dialling_ = 0;
  kj::TaskSet tasks_{*this};
};

}  // namespace holdfast::daemon

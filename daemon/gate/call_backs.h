// Call-backs: connections to a member that this node can't dial, but that can dial this node.
//
// Such a member may lead, and this node must still pass its clients' calls on. So it sends a random
// number over the member's link. The member dials this node, and begins with that number. From then
// on both sides act as if this node had dialled, so TLS proves the same as on any connection.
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

  // -- the node that can't dial -------------------------------------------------------------------
  // `find` gives the channel that a member has dialled, if this node has no working one of its own.
  void set_channels(std::function<rpc::PeerChannel*(base::NodeId)> find) {
    find_ = std::move(find);
  }
  bool is_needed_for(base::NodeId member) const { return find_ && find_(member) != nullptr; }
  kj::Promise<Stream> ask(base::NodeId member);
  bool is_waiting() const { return !waiting_.empty(); }
  // Fails if this accepted connection is a call-back. Its socket then goes to the caller of ask().
  kj::Promise<void> intercept(rpc::BufferedStream& stream);

  // -- the member ---------------------------------------------------------------------------------
  void set_server(std::function<void(Stream, std::string peer)> serve) {
    serve_ = std::move(serve);
  }
  void call(const rpc::Address& address, uint64_t number);

 private:
  void taskFailed(kj::Exception&&) override {}  // the other node's ask() fails, and says so

  rpc::UvEventPort& port_;
  std::function<rpc::PeerChannel*(base::NodeId)> find_;
  std::map<uint64_t, kj::Own<kj::PromiseFulfiller<Stream>>> waiting_;  // by number
  std::function<void(Stream, std::string)> serve_;
  size_t dialling_ = 0;
  kj::TaskSet tasks_{*this};
};

}  // namespace holdfast::daemon

// A plain Cap'n Proto client that asks the node at argv[1] for relayed connections, and keeps or
// drops them as its standard input says. It prints one line for each command:
//
//   ask ADDRESS   the number of the new connection to that member, or the node's error
//   use NUMBER    the id of the node that responds on that connection, or "closed"
//   drop NUMBER   "dropped"
#include <iostream>
#include <string>
#include <vector>

#include "rpc/holdfast.capnp.h"
#include "rpc/net/connection.h"
#include "rpc/net/dial.h"

namespace holdfast {
namespace {

class RelayClient {
 public:
  explicit RelayClient(const rpc::Address& address)
      : connection_(rpc::dial(loop_.port(), address).wait(loop_.wait_scope())) {
    auto request = connection_.bootstrap().castAs<wire::Holdfast>().enterRequest();
    request.setProtocol(wire::PROTOCOL_VERSION);
    relay_ = request.send().wait(loop_.wait_scope()).getCell();
  }

  std::string ask(const std::string& address) {
    auto request = relay_.leaderRequest();
    request.setAddress(address);
    auto response = request.send().wait(loop_.wait_scope());
    if (response.hasError()) return response.getError().getMessage().cStr();
    relayed_.push_back(response.getCell());
    return std::to_string(relayed_.size() - 1);
  }

  std::string use(size_t number) { return node_of(relayed_.at(number)); }

  std::string drop(size_t number) {
    relayed_.at(number) = nullptr;
    node_of(relay_);  // the loop runs only during a call, and must send the release
    return "dropped";
  }

 private:
  std::string node_of(wire::Cell::Client& cell) {
    const auto id_of = [](auto&& response) { return std::to_string(response.getStatus().getId()); };
    const auto closed = [](kj::Exception&&) { return std::string("closed"); };
    return cell.statusRequest().send().then(id_of, closed).wait(loop_.wait_scope());
  }

  rpc::EventLoop loop_;
  rpc::Client connection_;
  wire::Cell::Client relay_ = nullptr;
  std::vector<wire::Cell::Client> relayed_;
};

}  // namespace
}  // namespace holdfast

int main(int argc, char** argv) {
  std::string why = "usage: relay_client HOST:PORT";
  const auto address = argc == 2 ? holdfast::rpc::parse_address(argv[1], why) : std::nullopt;
  if (!address) {
    std::cerr << why << '\n';
    return 2;
  }
  holdfast::RelayClient client(*address);
  for (std::string verb, argument; std::cin >> verb >> argument;) {
    if (verb == "ask") std::cout << client.ask(argument) << std::endl;
    if (verb == "use") std::cout << client.use(std::stoul(argument)) << std::endl;
    if (verb == "drop") std::cout << client.drop(std::stoul(argument)) << std::endl;
  }
  return 0;
}

// Who passes the gate as what: a real driver and server, called as no library would.
#include "daemon/gate/gate.h"

#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "daemon/driver/driver.h"
#include "daemon/services/client_service.h"
#include "daemon/start/store.h"
#include "rpc/net/dial.h"
#include "rpc/net/listener.h"
#include "rpc/peer/peer_convert.h"
#include "rpc/peer/peer_server.h"
#include "rpc/wire/proof_convert.h"
#include "tests/unit/daemon/certificates.h"

namespace holdfast::daemon {
namespace {

// Node 1 of three, which waits for the others.
struct GatedNode {
  explicit GatedNode(rpc::TlsMode mode)
      : config(config_of(mode)), driver(loop, config, open_store(config)) {
    set_log_level(LogLevel::kError);
    server.set_greeter([this](rpc::BufferedStream& stream, const auto& connection) {
      return driver.gate()->greet(stream, connection);
    });
  }

  Config config_of(rpc::TlsMode mode) {
    Config made;
    made.data_dir = certificates.directory() + "/data";
    for (uint64_t id = 1; id <= 3; ++id) {
      made.cluster.push_back({{id}, {}, "unix:" + made.data_dir + "/" + std::to_string(id), true});
    }
    made.advertise = made.cluster[0].address;
    made.heartbeat = base::Duration::from_ms(50);
    made.election = base::Duration::from_ms(1'000);
    made.tls = mode;
    made.credentials = std::make_shared<rpc::Credentials>(certificates.node());
    return made;
  }

  // Plain without files.
  wire::Holdfast::Client connect(const std::optional<rpc::TlsFiles>& files) {
    auto stream = rpc::dial(loop.port(), listener->address()).wait(loop.wait_scope());
    if (files) {
      auto session = std::make_shared<rpc::TlsSession>(rpc::Credentials(*files).current(),
                                                       rpc::TlsSession::Role::kClient);
      rpc::shake_hands(*stream, std::move(session), [](std::function<void()> step) {
        return kj::evalLater(std::move(step));
      }).wait(loop.wait_scope());
    }
    clients.push_back(kj::heap<rpc::Client>(kj::mv(stream)));
    return clients.back()->bootstrap().castAs<wire::Holdfast>();
  }

  // Why a caller can't be node 2; empty: it can.
  std::string hello_as_node_2(const std::optional<rpc::TlsFiles>& files) {
    paxos::Hello hello = driver.node().hello();
    hello.node = {2};
    hello.address = config.cluster[1].address;
    auto request = connect(files).peerRequest();
    rpc::fill_hello(hello, request.initHello());
    const auto answer = request.send().wait(loop.wait_scope());
    CHECK(answer.hasHello() != answer.hasRefusal());
    return answer.getRefusal().getReason().cStr();
  }

  // As whom the calls count that this caller passes on for root.
  rpc::Proof pass_on_for_root(const std::optional<rpc::TlsFiles>& files) {
    auto request = connect(files).enterForRequest();
    rpc::fill_caller({rpc::Proof::Channel::kUnix, {.name = "unix:root", .local_admin = true}},
                     request.initCaller());
    const auto answer = request.send().getCell().whoamiRequest().send().wait(loop.wait_scope());
    return rpc::read_caller(answer.getCaller());
  }

  test::Certificates certificates;
  const Config config;
  rpc::EventLoop loop;
  Driver driver;
  ClientService service{driver, {config.id, "node-1", config.advertise, config.cluster}};
  rpc::Server server{loop.port(),
                     [this](auto connection) { return service.bootstrap(std::move(connection)); },
                     nullptr};
  kj::Own<rpc::Listener> listener = rpc::Listener::listen(
      loop.port(), rpc::numeric({rpc::Address::Kind::kTcp, "127.0.0.1", 0}).value(),
      [this](kj::AutoCloseFd socket, std::string peer) {
        server.serve(kj::heap<rpc::BufferedStream>(loop.port(), kj::mv(socket)), std::move(peer));
      },
      nullptr);
  std::vector<kj::Own<rpc::Client>> clients;
};

bool mentions(const std::string& text, const char* words) {
  return text.find(words) != std::string::npos;
}

}  // namespace

// A10: a node votes, and speaks for any name.
TEST_CASE("gate: only a node's certificate of the cell's CA passes as a node") {
  GatedNode node(rpc::TlsMode::kRequired);
  CHECK(mentions(node.hello_as_node_2(std::nullopt), "to present a certificate"));
  CHECK(mentions(node.hello_as_node_2(node.certificates.client("alice")), "alice is no node"));
  CHECK(mentions(node.hello_as_node_2(node.certificates.server("web")), "web is no node"));
  const std::string cacert = node.certificates.directory() + "/ca.crt";
  CHECK(mentions(node.hello_as_node_2(rpc::TlsFiles{cacert}), "* is no node"));
  test::Certificates other;
  rpc::TlsFiles foreign = other.node();
  foreign.cacert = cacert;
  foreign.is_of_node = false;
  CHECK(mentions(node.hello_as_node_2(foreign), "certificate is refused"));
  CHECK(node.driver.peer_server().links({2}) == 0);
  CHECK(node.hello_as_node_2(node.certificates.node()) == "");
}

// A10: a cell on its way to TLS has nodes without it, but none is both at once.
TEST_CASE("gate: while TLS is optional, nobody passes in plain for a node that has proven itself") {
  GatedNode node(rpc::TlsMode::kOptional);
  CHECK(node.hello_as_node_2(std::nullopt) == "");
  CHECK(node.hello_as_node_2(node.certificates.node()) == "");
  CHECK(mentions(node.hello_as_node_2(std::nullopt), "is already connected with a certificate"));
  node.clients.front()->on_disconnect().wait(node.loop.wait_scope());
}

// A3: else anybody would be root.
TEST_CASE("gate: only a proven node speaks for another name") {
  GatedNode node(rpc::TlsMode::kOptional);
  CHECK(node.pass_on_for_root(std::nullopt).principal == base::Principal{});
  CHECK(node.pass_on_for_root(node.certificates.client("alice")).principal == base::Principal{});
  const base::Principal root = node.pass_on_for_root(node.certificates.node()).principal;
  CHECK(root.name == "unix:root");
  CHECK(root.local_admin);
}

// `enter` is not the only door.
TEST_CASE("gate: a refused connection gets no capability") {
  GatedNode node(rpc::TlsMode::kRequired);
  const auto is_refused = [&](auto request) {
    return request.send()
        .then([](auto&&) { return false; },
              [](kj::Exception&& error) { return rpc::read_refused_entry(error).has_value(); })
        .wait(node.loop.wait_scope());
  };
  wire::Holdfast::Client plain = node.connect(std::nullopt);
  CHECK(is_refused(plain.enterRequest()));
  CHECK(is_refused(plain.operateRequest()));
  CHECK(is_refused(plain.enterForRequest()));
}

// A node's certificate may come from a CA that also signs the company's web servers.
TEST_CASE("gate: a client takes no other server of the CA for a node") {
  test::Certificates certificates;
  rpc::TlsSession server(rpc::Credentials(certificates.server("web")).current(),
                         rpc::TlsSession::Role::kServer);
  rpc::TlsSession client(rpc::Credentials(certificates.client("alice")).current(),
                         rpc::TlsSession::Role::kClient, "127.0.0.1");
  rpc::ByteQueue to_server, to_client;
  for (int flight = 0; flight < 2; ++flight) {
    to_client.consume(client.shake({to_client.data(), to_client.size()}, to_server));
    to_server.consume(server.shake({to_server.data(), to_server.size()}, to_client));
  }
  CHECK(client.state() == rpc::TlsSession::State::kFailed);
  CHECK(mentions(client.failure(), "its CN is web"));
}

struct CountedConnection final : rpc::ConnectionHandle {
  const std::string& peer() const override { return name; }
  bool open() const override {
    ++looks;
    return true;
  }
  size_t queued_bytes() const override { return 0; }
  size_t partial_bytes() const override { return 0; }
  bool for_peers_only() const override { return false; }
  void admit_peer(rpc::MessageNetwork::OnTold) override {}
  void close(const std::string&) override {}

  std::string name;
  mutable size_t looks = 0;
};

TEST_CASE("plain hosts: many clients connect in linear time, and their end is noticed") {
  constexpr size_t kClients = 5000;
  auto connection = std::make_shared<CountedConnection>();
  PlainHosts hosts;
  base::Instant now;
  for (size_t i = 0; i < kClients; ++i) {
    now = now + base::Duration::from_ms(1);
    hosts.add("host", connection, now);
    hosts.prune(now);
  }
  CHECK(connection->looks < 110 * kClients);
  CHECK(hosts.prune(now).at("host").open.size() == kClients);
  connection.reset();
  CHECK(hosts.prune(now + base::Duration::from_ms(100)).at("host").open.empty());
}

}  // namespace holdfast::daemon

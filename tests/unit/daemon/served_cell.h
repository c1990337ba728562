// A cell of one in a directory of its own, whose services are called without a network.
#pragma once

#include <doctest/doctest.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>

#include "daemon/driver/driver.h"
#include "daemon/services/client_service.h"
#include "daemon/start/store.h"
#include "rpc/net/connection.h"
#include "rpc/wire/convert.h"
#include "tests/unit/daemon/no_connection.h"

namespace holdfast::daemon {

class Directory {
 public:
  Directory() {
    char path[] = "/tmp/holdfast-daemon-test-XXXXXX";
    REQUIRE(mkdtemp(path) != nullptr);
    path_ = path;
  }
  ~Directory() { std::filesystem::remove_all(path_); }
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

struct Cell {
  explicit Cell(const std::string& directory) : driver(loop, config(directory), open(directory)) {
    set_log_level(LogLevel::kWarn);
    auto entering = holdfast().enterRequest();
    entering.setProtocol(wire::PROTOCOL_VERSION);
    cell = entering.send().wait(loop.wait_scope()).getCell();
    await([&] { return driver.node().active(); });
  }

  static Config config(const std::string& directory) {
    Config config;
    config.name = "node-1";
    config.data_dir = directory;
    config.advertise = "127.0.0.1:1";
    config.cluster = {{base::NodeId{1}, {}, config.advertise, true}};
    config.heartbeat = base::Duration::from_ms(5);
    config.election = base::Duration::from_ms(1'000);  // a slow disk deposes nobody here
    return config;
  }
  static OpenedStore open(const std::string& directory) { return open_store(config(directory)); }

  wire::Holdfast::Client holdfast(bool for_peers_only = false, const rpc::Proof& proof = {}) {
    return service.bootstrap(std::make_shared<NoConnection>(for_peers_only, proof))
        .castAs<wire::Holdfast>();
  }
  // Turns the loop until the condition holds.
  template <class Condition>
  void await(Condition condition) {
    const auto deadline = rpc::boottime_now() + base::Duration::from_ms(10'000);
    while (!condition()) {
      REQUIRE(rpc::boottime_now() < deadline);
      loop.timer().afterDelay(1 * kj::MILLISECONDS).wait(loop.wait_scope());
    }
  }
  template <class Request>
  auto call(Request&& request) {
    return request.send().wait(loop.wait_scope());
  }

  rpc::EventLoop loop;
  Driver driver;
  ClientService service{driver, {base::NodeId{1}, "node-1", "127.0.0.1:1", {}}};
  wire::Cell::Client cell = nullptr;
};

}  // namespace holdfast::daemon

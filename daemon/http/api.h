// The HTTP API (docs/http.md): its routes, and the checks that run before a request is routed.
//
// The API translates requests into session calls, and into calls on the capabilities that RPC
// clients use. It therefore never accesses Node, and its only permission check is
// ClientService::check_entry().
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <memory>
#include <string>
#include <vector>

#include "daemon/http/exchange.h"
#include "daemon/http/start_queue.h"
#include "daemon/http/stream.h"
#include "daemon/http/upstream_connections.h"
#include "daemon/services/client_service.h"

namespace holdfast::daemon::http {

class Api {
 public:
  // `hosts` is the setting http-hosts.
  Api(kj::Timer& timer, ClientService& service, std::vector<std::string> hosts)
      : timer_(timer),
        service_(service),
        hosts_(std::move(hosts)),
        upstreams_(timer, service),
        starts_(timer) {}

  // Serves one connection, for rpc::Server::set_http(). The Api must outlive the promise.
  kj::Promise<void> serve(rpc::BufferedStream& stream,
                          const std::shared_ptr<rpc::ConnectionHandle>& connection);

 private:
  StreamSite stream_site(const std::shared_ptr<ConnectionState>& state, Request opening);
  NodeState node_state(const ConnectionState& state) const;
  std::optional<Answer> refuse_entry(const ConnectionState& state) const;
  std::optional<Answer> refuse_caller(const ConnectionState& state, const Request& request) const;
  kj::Promise<Answer> answer(const std::shared_ptr<ConnectionState>& state, Request request);

  kj::Timer& timer_;
  ClientService& service_;
  const std::vector<std::string> hosts_;
  UpstreamConnections upstreams_;
  StartQueue starts_;
};

}  // namespace holdfast::daemon::http

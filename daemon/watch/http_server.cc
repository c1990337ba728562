#include "daemon/watch/http_server.h"

#include <string>
#include <utility>

#include "daemon/http/connection.h"

namespace holdfast::daemon {
namespace {

bool only_reads(const http::Request& request) {
  return request.method == "GET" || request.method == "HEAD";
}

HttpAnswer refuse_method() {
  return {.status = 405, .body = "only GET and HEAD are allowed\n", .header = "Allow: GET, HEAD"};
}

HttpAnswer refuse_watcher(const http::Fault& fault, const http::Request& request) {
  using FaultKind = http::Fault::Kind;
  const std::string why = fault.why + "\n";
  switch (fault.kind) {
    case FaultKind::kNotHttp: return {0};
    case FaultKind::kBodyTooLarge: return only_reads(request) ? HttpAnswer{0} : refuse_method();
    case FaultKind::kVersion: return {505, why};
    case FaultKind::kLineTooLong: return {414, why};
    case FaultKind::kHeadTooLarge: return {431, why};
    case FaultKind::kMalformed: break;
  }
  return {400, why};
}

// Empty: the parameter has no value. nullopt: it isn't there.
std::optional<std::string> parameter_of(const http::Request& request, const std::string& name) {
  const std::string query = "&" + request.query + "&";
  if (query.find("&" + name + "&") != std::string::npos) return "";
  const size_t found = query.find("&" + name + "=");
  if (found == std::string::npos) return std::nullopt;
  const size_t value = found + name.size() + 2;
  return query.substr(value, query.find('&', value) - value);
}

}  // namespace

struct HttpServer::Watcher {
  kj::Own<rpc::BufferedStream> stream;  // null: the connection has ended
  kj::Promise<void> served = nullptr;
};

HttpServer::HttpServer(rpc::UvEventPort& port, Handler handler)
    : port_(port), handler_(std::move(handler)) {}

HttpServer::~HttpServer() = default;

void HttpServer::serve(kj::AutoCloseFd socket) {
  watchers_.remove_if([](const Watcher& each) { return each.stream.get() == nullptr; });
  if (watchers_.size() >= kMaxHttpConnections) watchers_.pop_front();
  const auto watcher = watchers_.emplace(watchers_.end());
  watcher->stream = kj::heap<rpc::BufferedStream>(port_, kj::mv(socket));
  const auto answer = [this, watcher](const http::Request& request) -> kj::Promise<HttpAnswer> {
    watchers_.splice(watchers_.end(), watchers_, watcher);
    if (!only_reads(request)) return refuse_method();
    return handler_(
        {request.path, parameter_of(request, "verbose").has_value(), parameter_of(request, "for")});
  };
  const http::Site site{answer, refuse_watcher, 0, kHttpTimeoutMs, kHttpTimeoutMs};
  // Later, because the loop's time is old while it accepts connections.
  watcher->served = kj::evalLater([this, watcher, site] {
                      return http::serve_connection(port_.timer(), *watcher->stream, site);
                    })
                        .catch_([](kj::Exception&&) {})
                        .then([watcher] { watcher->stream = nullptr; })
                        .eagerlyEvaluate(nullptr);
}

}  // namespace holdfast::daemon

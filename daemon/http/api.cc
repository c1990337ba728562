#include "daemon/http/api.h"

#include <algorithm>
#include <utility>

#include "daemon/http/batch.h"
#include "daemon/http/connection.h"
#include "daemon/http/console/console_files.h"
#include "daemon/http/guard.h"
#include "daemon/http/openapi_text.h"
#include "daemon/http/query.h"
#include "daemon/http/reads.h"
#include "daemon/http/renewals.h"
#include "daemon/http/sessions.h"
#include "daemon/http/status.h"
#include "daemon/services/caller.h"
#include "rpc/json/reader.h"
#include "rpc/wire/proof_convert.h"

namespace holdfast::daemon::http {
namespace {

kj::Promise<Outcome> get_openapi(Exchange& exchange) {
  const Query none(exchange.request().query, {});
  return Outcome(Answer{200, std::string(kOpenApiText), "application/json"});
}

kj::Promise<Outcome> get_console_file(Exchange& exchange) {
  const ConsoleFile& file = *find_console_file(exchange.request().path);
  return Outcome(Answer{200, std::string(file.bytes), file.type,
                        "Content-Security-Policy: " + std::string(kConsolePolicy)});
}

struct Route {
  std::string_view method;
  std::string_view path;
  Handler* handler;
};

// A test checks that each route is in openapi.json, and in the table of who may call it.
constexpr Route kRoutes[] = {
    {"POST", "/v1/sessions/{session}/acquire", post_acquire},
    {"POST", "/v1/sessions/{session}/release", post_release},
    {"POST", "/v1/sessions/{session}/renew", post_renew},
    {"POST", "/v1/sessions/{session}/cancel", post_cancel},
    {"POST", "/v1/sessions/{session}/txn", post_txn},
    {"POST", "/v1/batch", post_batch},
    {"POST", "/v1/renew", post_renewals},
    {"POST", "/v1/sessions", post_session},
    {"DELETE", "/v1/sessions/{session}", delete_session},
    {"GET", "/v1/events", get_events},
    {"GET", "/v1/key", get_key},
    {"GET", "/v1/keys", get_keys},
    {"GET", "/v1/leases", get_leases},
    {"GET", "/v1/lock", get_lock},
    {"GET", "/v1/locks", get_locks},
    {"GET", "/v1/openapi.json", get_openapi},
    {"GET", "/v1/policies", get_policies},
    {"GET", "/v1/status", get_status},
    {"GET", "/v1/stream", get_stream},
    {"GET", "/v1/verify", get_verify},
    {"GET", "/v1/waits", get_waits},
    {"GET", "/v1/whoami", get_whoami},
    {"GET", "/v1/why", get_why},
};

constexpr Route kConsoleRoute{"GET", "/", get_console_file};

// Returns null if no route has this path. Each path has only one method.
const Route* route_of(std::string path) {
  if (path.starts_with(kSessionsPath)) {
    const size_t begin = kSessionsPath.size();
    path.replace(begin, path.find('/', begin) - begin, "{session}");
  }
  const Route* route = std::ranges::find(kRoutes, path, &Route::path);
  if (route != std::end(kRoutes)) return route;
  return find_console_file(path) == nullptr ? nullptr : &kConsoleRoute;
}

std::optional<Answer> refuse_route(const Route* route, const Request& request) {
  if (route == nullptr) {
    return error_answer(404, "notFound", "there is no such route: /v1/openapi.json lists them");
  }
  if (route->method == (request.method == "HEAD" ? "GET" : request.method)) {
    // A renewal without a body needs no Content-Type, which many clients omit then. A web page
    // can't exploit this: a browser's POST has an Origin header, and was already rejected.
    if (route->handler == post_renew && request.body.empty()) return std::nullopt;
    return refuse_type(request);
  }
  const std::string allowed(route->method == "GET" ? "GET, HEAD" : route->method);
  Answer refusal = error_answer(405, "methodNotAllowed", "this route allows only " + allowed);
  refusal.header = "Allow: " + allowed;
  return refusal;
}

Answer refuse_bytes(const Fault& fault, const Request&) {
  const bool is_too_large = fault.kind == Fault::Kind::kLineTooLong ||
                            fault.kind == Fault::Kind::kHeadTooLarge ||
                            fault.kind == Fault::Kind::kBodyTooLarge;
  return is_too_large ? error_answer(413, "tooLarge", fault.why)
                      : error_answer(400, "invalidArgument", fault.why);
}

// A connection keeps the client certificate from its handshake. The node closes the connection
// shortly before that certificate expires, so that the client reconnects with a renewed one.
bool is_near_expiry(const rpc::Proof& proof) {
  constexpr int64_t kCloseBeforeExpiryMs = 30'000;
  const int64_t soon_ms = static_cast<int64_t>(wall_clock_ms()) + kCloseBeforeExpiryMs;
  return proof.expires_ms != 0 && soon_ms > proof.expires_ms;
}

kj::Promise<Outcome> run_route(const Route& route, Exchange& exchange) {
  try {
    return route.handler(exchange);
  } catch (const rpc::JsonError& wrong) {
    return Outcome(base::Error{base::ErrorCode::kInvalidArgument, wrong.what(), {}});
  } catch (const BadQuery& wrong) {
    return Outcome(base::Error{base::ErrorCode::kInvalidArgument, wrong.what(), {}});
  }
}

// Adds the Holdfast-Leader header, which reveals the leader's address. Use it only for callers that
// have passed refuse_caller(), since those can read the address from /v1/status anyway.
Answer naming_leader(const CellView& view, Answer answer) {
  const auto leader = std::ranges::find(view.members, view.leader, &base::Member::id);
  if (view.leader == view.self || leader == view.members.end()) return answer;
  const auto is_visible = [](char letter) { return letter > ' ' && letter < '\x7f'; };
  if (std::ranges::all_of(leader->address, is_visible)) answer.leader = leader->address;
  return answer;
}

}  // namespace

kj::Promise<void> Api::serve(rpc::BufferedStream& stream,
                             const std::shared_ptr<rpc::ConnectionHandle>& connection) {
  const auto state = std::make_shared<ConnectionState>(
      ConnectionState{service_.connect(connection->proof()),
                      std::make_shared<AnswerQueue::Lane>(AnswerQueue::Lane{connection}),
                      AnswerQueue::urgent_lane(connection)});
  const auto opening = std::make_shared<std::optional<Request>>();  // of a stream, once accepted
  const auto respond = [this, state, opening](Request request) {
    if (request.websocket_key.empty()) return answer(state, std::move(request));
    return answer(state, request).then([opening, request](Answer&& given) {
      if (given.status == kSwitchingProtocols) *opening = request;
      return std::move(given);
    });
  };
  const auto must_end = [connection] { return is_near_expiry(connection->proof()); };
  const auto cell = [this] { return service_.view().cell; };
  auto served = serve_connection(
      timer_, stream,
      {.answer = respond, .refuse = refuse_bytes, .must_end = must_end, .cell = cell});
  return served.then([this, &stream, state, opening]() -> kj::Promise<void> {
    std::optional<Request>& accepted = *opening;
    if (!accepted) return kj::READY_NOW;
    return serve_stream(timer_, starts_, stream, stream_site(state, std::move(*accepted)));
  });
}

StreamSite Api::stream_site(const std::shared_ptr<ConnectionState>& state, Request opening) {
  return {.opening = std::move(opening),
          .answer = [this, state](Request request) { return answer(state, std::move(request)); },
          .state = [this, state] { return node_state(*state); },
          .when_news = [this](int64_t timeout_ms) { return service_.when_news(timeout_ms); }};
}

NodeState Api::node_state(const ConnectionState& state) const {
  const CellView view = service_.view();
  if (refuse_entry(state)) return {.cell = view.cell, .retire = true};
  const base::Ballot leadership = service_.leadership();
  return {.cell = view.cell,
          .node = view.self.value,
          .leader = leadership.node.value,
          .ballot = leadership.round,
          .members = view.members.size(),
          .retire = is_near_expiry(state.lane->connection->proof())};
}

std::optional<Answer> Api::refuse_entry(const ConnectionState& state) const {
  try {
    service_.check_entry(*state.lane->connection, *state.client);
    return std::nullopt;
  } catch (const kj::Exception& refused) {
    Answer refusal = error_answer(
        rpc::read_refused_entry(refused).value_or(unavailable(refused.getDescription().cStr())));
    refusal.ends_connection = true;
    return refusal;
  }
}

// Runs for every request, because a ban also applies to connections that are already open.
std::optional<Answer> Api::refuse_caller(const ConnectionState& state,
                                         const Request& request) const {
  if (auto refusal = refuse_entry(state)) return refusal;
  const rpc::ConnectionHandle& connection = *state.lane->connection;
  if (connection.proof().channel == rpc::Proof::Channel::kPlain) {
    if (auto refusal = refuse_host(request, service_.view().members, hosts_)) return refusal;
  }
  return refuse_origin(request);
}

kj::Promise<Answer> Api::answer(const std::shared_ptr<ConnectionState>& state, Request request) {
  if (auto refusal = refuse_caller(*state, request)) return std::move(*refusal);
  const Route* route = route_of(request.path);
  if (auto refusal = refuse_route(route, request)) {
    return naming_leader(service_.view(), std::move(*refusal));
  }
  // Even a small batch starts the work of dozens of requests, so it always uses AnswerQueue.
  const size_t bytes = route->handler == post_batch ? kMaxBatchBodyBytes : request.body.size();
  auto exchange = kj::heap<Exchange>(timer_, service_, upstreams_, state, std::move(request));
  if (route->handler == post_renewals) exchange->make_urgent();  // before its body is parsed
  auto outcome =
      exchange->run(bytes, [route, &called = *exchange] { return run_route(*route, called); });
  return outcome
      .then(
          [this](Outcome&& done) {
            return naming_leader(service_.view(), answer_of(std::move(done)));
          },
          [this](kj::Exception&& bug) {
            return naming_leader(service_.view(),
                                 error_answer(500, "internal", bug.getDescription().cStr()));
          })
      .attach(kj::mv(exchange));
}

}  // namespace holdfast::daemon::http

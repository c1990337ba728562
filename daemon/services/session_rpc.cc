#include "daemon/services/session_rpc.h"

#include <kj/debug.h>

#include <algorithm>
#include <utility>

#include "daemon/services/client_commands.h"
#include "lockcore/locks/refusal.h"
#include "rpc/limits.h"
#include "rpc/wire/convert.h"

namespace holdfast::daemon {
namespace {

// -- calls ----------------------------------------------------------------------------------------

void fill_session_call(const SessionCall& call, wire::SessionCall::Builder to) {
  to.setClient(call.client.value);
  to.setLease(call.lease.value);
  if (call.command) locks::codec::fill_command(*call.command, to.initCommand());
}

// A8: the renewal says nothing about a command of another lease.
bool is_command_of_session(const SessionCall& call) {
  if (call.command->op.client != call.client) return false;
  if (const auto* acquire = call.body_as<locks::Acquire>()) return acquire->lease == call.lease;
  if (const auto* release = call.body_as<locks::Release>()) return release->lease == call.lease;
  return call.body_as<locks::CancelWait>() || call.body_as<locks::Txn>();
}

// An invalid call gets its result at once.
SessionCall read_session_call(wire::SessionCall::Reader from) {
  SessionCall call{{from.getClient()}, {from.getLease()}};
  if (!from.hasCommand()) return call;
  auto read = rpc::read_request(
      [&] { return locks::codec::read_command(from.getCommand(), locks::codec::From::kClient); });
  if (auto* error = std::get_if<base::Error>(&read)) {
    call.result = std::move(*error);
    return call;
  }
  call.command = std::get<locks::Command>(std::move(read));
  if (!is_command_of_session(call)) {
    call.result = locks::invalid(
        "the command must be an acquire, release, cancelWait or txn of this client and lease");
  }
  return call;
}

// -- results --------------------------------------------------------------------------------------

void fill_renewed(const Renewed& result, wire::SessionResult::Renewed::Builder to) {
  if (result.answer) rpc::fill_answer(*result.answer, to.initAnswer());
  to.setTtlMs(result.lease.ttl_ms);
  to.setHoldCount(result.lease.hold_count);
  auto holds = to.initHolds(static_cast<unsigned>(result.lease.holds.size()));
  for (unsigned i = 0; i < holds.size(); ++i) {
    holds[i].setLock(locks::codec::text(result.lease.holds[i].first));
    holds[i].setToken(result.lease.holds[i].second.value);
  }
}

void fill_session_result(const SessionCall& call, wire::SessionResult::Builder to) {
  if (!call.result) {
    to.setUnfinished();
  } else if (const auto* renewed = std::get_if<Renewed>(&*call.result)) {
    fill_renewed(*renewed, to.initRenewed());
  } else if (const auto* refusal = std::get_if<base::Error>(&*call.result)) {
    rpc::fill_error(*refusal, to.initRefusal());
  } else {
    to.setLeftOut();
  }
}

std::optional<SessionResult> read_session_result(wire::SessionResult::Reader from) {
  switch (from.which()) {
    case wire::SessionResult::UNFINISHED: return std::nullopt;
    case wire::SessionResult::REFUSAL: return rpc::read_error(from.getRefusal());
    case wire::SessionResult::LEFT_OUT: return LeftOut{};
    case wire::SessionResult::RENEWED: {
      const auto renewed = from.getRenewed();
      Renewed result{std::nullopt, read_lease_holds(renewed)};
      if (renewed.hasAnswer()) result.answer = rpc::read_answer(renewed.getAnswer());
      return result;
    }
  }
  return std::nullopt;  // of a later release, so the outcome is unknown
}

// -- the leader's end -----------------------------------------------------------------------------

// A list that has arrived by RPC. It counts toward its connection's limit for as long as it lives.
class ReceivedList {
 public:
  explicit ReceivedList(std::shared_ptr<ClientConnection> connection)
      : connection_(std::move(connection)) {}
  ~ReceivedList() { connection_->session_call_bytes -= bytes_; }
  KJ_DISALLOW_COPY(ReceivedList);

  void read(wire::Cell::SessionsParams::Reader asked) {
    const auto calls = asked.getCalls();
    KJ_REQUIRE(calls.size() <= rpc::kMaxSessionCalls, "the list has too many session calls",
               rpc::kMaxSessionCalls);
    list_.wait_ms = std::min<int64_t>(asked.getWaitMs(), rpc::kMaxSessionWaitMs);
    list_.partial_after_ms = asked.getPartialAfterMs();
    list_.calls.reserve(calls.size());
    for (const auto call : calls) add(read_session_call(call));
  }

  SessionCalls& list() { return list_; }

 private:
  // G10: the RPC system limits the size of pending messages, but a call takes far more memory than
  // its part of the message.
  void add(SessionCall&& call) {
    const size_t bytes = pending_bytes(call);
    if (connection_->session_call_bytes + bytes > rpc::kMaxUnansweredCallBytes) {
      kj::throwFatalException(
          KJ_EXCEPTION(OVERLOADED, "too many session calls are pending on this connection"));
    }
    connection_->session_call_bytes += bytes;
    bytes_ += bytes;
    if (call.result) connection_->access.call_stats().refused(std::get<base::Error>(*call.result));
    list_.calls.push_back(std::move(call));
  }

  const std::shared_ptr<ClientConnection> connection_;
  SessionCalls list_;
  size_t bytes_ = 0;
};

}  // namespace

kj::Promise<void> forward_session_calls(wire::Cell::Client& leader, SessionCalls& list) {
  std::vector<SessionCall*> open;
  uint64_t words = 16;
  for (SessionCall& call : list.calls) {
    if (call.result) continue;
    open.push_back(&call);
    words += 4 + (call.command ? locks::command_bytes(*call.command) / sizeof(capnp::word) : 0);
  }
  auto request = leader.sessionsRequest(capnp::MessageSize{words, 0});
  request.setWaitMs(static_cast<uint32_t>(list.wait_ms));
  request.setPartialAfterMs(static_cast<uint32_t>(list.partial_after_ms));
  request.setLowPriority(list.is_low_priority);
  auto calls = request.initCalls(static_cast<unsigned>(open.size()));
  for (unsigned i = 0; i < calls.size(); ++i) fill_session_call(*open[i], calls[i]);
  return request.send().then([open = std::move(open)](auto&& response) {
    const auto results = response.getResults();
    KJ_REQUIRE(results.size() == open.size(), "the leader's response doesn't match the request");
    for (unsigned i = 0; i < results.size(); ++i) open[i]->result = read_session_result(results[i]);
  });
}

kj::Promise<void> answer_sessions(const std::shared_ptr<ClientConnection>& connection,
                                  std::shared_ptr<AnswerQueue::Lane> lane,
                                  SessionsContext context) {
  auto received = kj::heap<ReceivedList>(connection);
  received->read(context.getParams());
  context.releaseParams();
  SessionCalls& list = received->list();
  auto respond = [context, &list]() mutable {
    const auto count = static_cast<unsigned>(list.calls.size());
    auto results = context.getResults(capnp::MessageSize{8 + uint64_t{24} * count, 0});
    auto each = results.initResults(count);
    for (unsigned i = 0; i < count; ++i) fill_session_result(list.calls[i], each[i]);
  };
  return run_session_calls(*connection, std::move(lane), list)
      .then(kj::mv(respond))
      .attach(kj::mv(received));
}

size_t pending_bytes(const SessionCall& call) {
  constexpr size_t kBytesPerOpenCall = rpc::kMaxUnansweredCallBytes / rpc::kMaxOpenCalls;
  return kBytesPerOpenCall + (call.command ? locks::command_bytes(*call.command) : 0);
}

}  // namespace holdfast::daemon

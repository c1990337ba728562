// Feeds: lists of session calls through both ends of Cell.sessions, to a leading Node. In between,
// time passes, callers drop their lists, and the node loses its leadership.
// Checks: the node's invariants after each turn; that a result lists exactly the lease's holds;
// that only a partial response leaves a call open; that every list completes; and that no call is
// left.
#include <list>

#include "daemon/services/session_rpc.h"
#include "rpc/wire/convert.h"
#include "tests/fuzz/commands.h"
#include "tests/fuzz/rpc_cell.h"
#include "tests/unit/daemon/no_connection.h"

namespace holdfast::fuzz {
namespace {

constexpr size_t kSessions = 4;
constexpr int64_t kStepMs = 5;
constexpr int64_t kLongestWaitMs = 63;

class Caller {
 public:
  explicit Caller(kj::WaitScope& scope) : scope_(scope) {
    cell_ = service_.bootstrap(std::make_shared<daemon::NoConnection>(false, rpc::Proof{}))
                .castAs<wire::Holdfast>()
                .enterRequest()
                .send()
                .getCell();
    for (size_t i = 0; i < kSessions; ++i) open_session(i == 0 ? base::kMinLeaseTtlMs : 60'000);
  }

  void step(Input& in) {
    switch (in.below(8)) {
      case 0: return pass_ms(static_cast<int64_t>(in.below(20)));
      case 1:
        if (!pending_.empty())
          pending_.erase(std::next(pending_.begin(), static_cast<long>(in.below(pending_.size()))));
        return;
      case 2: return in.below(4) == 0 ? node_.depose() : turn();
      case 3: return turn();
      default: return send(in);
    }
  }

  void finish() {
    for (int i = 0; i < 200 && has_unfinished_list(); ++i) pass_ms(kStepMs);
    HF_ASSERT(!has_unfinished_list());
    pending_.clear();
    cell_ = nullptr;
    turn();
    HF_ASSERT(node_.calls() == 0);
  }

 private:
  struct Pending {
    daemon::SessionCalls list;
    bool is_complete = false;
    kj::Promise<void> done = nullptr;
  };

  // The table changes only in finish_turn(), so check() sees the state that the results describe.
  void turn() {
    scope_.poll();
    node_.finish_turn();
    scope_.poll();
  }
  void pass_ms(int64_t ms) {
    scope_.poll();
    node_.pass_ms(ms);
    scope_.poll();
  }
  template <class Request>
  auto call(Request&& request) {
    auto response = request.send();
    turn();
    return response.wait(scope_);
  }

  void open_session(uint64_t ttl_ms) {
    auto registered = call(cell_.registerRequest());
    known_.note(rpc::read_answer(registered.getAnswer()));
    const base::ClientId client = known_.clients.back();
    known_.last_number[client] = 1;
    auto request = registered.getClient().commandRequest();
    locks::codec::fill_command({{client, 1, 1}, locks::OpenLease{.ttl_ms = ttl_ms}},
                               request.initCommand());
    known_.note(rpc::read_answer(call(request).getAnswer()));
  }

  daemon::SessionCall some_call(Input& in) {
    const size_t session = in.below(kSessions);
    daemon::SessionCall call{known_.clients[session], known_.leases[session]};
    const uint8_t how = in.byte();
    if (how < 32) return call;
    Known own{{call.client}, {call.lease}, std::move(known_.last_number)};
    locks::OpId op = some_op(in, own);
    call.command = {std::move(op), some_request(in, own, node_.node().table())};
    known_.last_number = std::move(own.last_number);
    if (how >= 248) call.lease = some_id(in, known_.leases);
    return call;
  }

  void send(Input& in) {
    if (pending_.size() == 64) return;
    Pending& pending = pending_.emplace_back();
    pending.list.wait_ms = static_cast<int64_t>(in.below(kLongestWaitMs + 1));
    pending.list.partial_after_ms = static_cast<int64_t>(in.below(4)) * kStepMs;
    for (uint64_t i = in.below(6); i > 0; --i) pending.list.calls.push_back(some_call(in));
    pending.done = daemon::forward_session_calls(cell_, pending.list)
                       .then([this, &pending] {
                         check(pending.list);
                         pending.is_complete = true;
                       })
                       .eagerlyEvaluate([](kj::Exception&&) { HF_ASSERT(false); });
  }

  void check(const daemon::SessionCalls& list) const {
    for (const daemon::SessionCall& call : list.calls) {
      HF_ASSERT(call.result || list.partial_after_ms != 0);
      const auto* renewed = call.result ? std::get_if<daemon::Renewed>(&*call.result) : nullptr;
      if (renewed == nullptr) continue;
      HF_ASSERT(renewed->answer || !call.command || call.body_as<locks::Acquire>());
      if (!daemon::needs_holds(call, renewed->answer)) continue;
      const auto lease = node_.node().table().describe_lease(call.lease, base::kMaxMessageBytes);
      HF_ASSERT(lease.has_value());
      HF_ASSERT(renewed->lease.holds == lease->holds);
    }
  }

  bool has_unfinished_list() const { return !std::ranges::all_of(pending_, &Pending::is_complete); }

  kj::WaitScope& scope_;
  LeadingNode node_;
  daemon::ClientService service_{node_, {{1}, "node-1", members()[0].address, members()}};
  wire::Cell::Client cell_ = nullptr;
  Known known_;
  std::list<Pending> pending_;
};

}  // namespace
}  // namespace holdfast::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  kj::EventLoop loop;
  kj::WaitScope scope(loop);
  holdfast::fuzz::Input in(data, size);
  holdfast::fuzz::Caller caller(scope);
  while (!in.empty()) caller.step(in);
  caller.finish();
  return 0;
}

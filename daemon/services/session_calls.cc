#include "daemon/services/session_calls.h"

#include <algorithm>
#include <utility>

#include "daemon/services/client_reads.h"
#include "daemon/services/running_call.h"
#include "rpc/limits.h"

namespace holdfast::daemon {
namespace {

// More holds than this wait for their turn, even if each lease has only a few.
constexpr size_t kFewHoldsInList = 256;

// Executes one list in two phases. First its calls run independently, until the node has replied to
// them. Then the holds of all their leases are listed at once.
//
// L7: the holds are thus listed after the renewal, so the client learns of any that it lost before.
// And the largest part of the results isn't in memory while the list waits for a slow call.
class RunningList final : private RunningCall::Observer {
 public:
  RunningList(ClientConnection& connection, std::shared_ptr<AnswerQueue::Lane> lane,
              SessionCalls& list)
      : connection_(connection), access_(connection.access), lane_(std::move(lane)), list_(list) {}

  kj::Promise<void> run() {
    for (SessionCall& call : list_.calls) {
      if (!call.result) open_.push_back(&call);
    }
    if (open_.empty()) return kj::READY_NOW;
    const kj::TimePoint wait_until = access_.timer().now() + list_.wait_ms * kj::MILLISECONDS;
    auto running = kj::heapArrayBuilder<RunningCall>(open_.size());
    RunningCall::Observer& observer = *this;
    for (const SessionCall* call : open_) running.add(connection_, *call, wait_until, observer);
    running_ = running.finish();
    awaited_ = open_.size();
    if (list_.partial_after_ms != 0 && open_.size() > 1) start_partial_timer();
    return replied_.promise.then([this] { return list_holds_in_turn(); });
  }

 private:
  void start_partial_timer() {
    auto await_only_one = [this] {
      awaited_ = 1;
      if (finished_ >= awaited_) replied_.fulfiller->fulfill();
    };
    auto due = access_.timer().afterDelay(list_.partial_after_ms * kj::MILLISECONDS);
    partial_timer_ = due.then(kj::mv(await_only_one)).eagerlyEvaluate(nullptr);
  }

  void on_call_finished() override {
    if (++finished_ == awaited_) replied_.fulfiller->fulfill();
  }

  bool has_many_holds(const SessionCall& call) const {
    return access_.table().holds_of(call.lease) > kFewHolds;
  }

  bool is_quick_to_list() const {
    size_t holds = 0;
    for (const SessionCall* call : open_) {
      if (has_many_holds(*call)) return false;
      holds += access_.table().holds_of(call->lease);
    }
    return holds <= kFewHoldsInList;
  }

  kj::Promise<void> list_holds_in_turn() {
    if (!*connection_.access_alive) return KJ_EXCEPTION(DISCONNECTED, "the node is stopping");
    if (is_quick_to_list()) {
      store_results();
      return kj::READY_NOW;
    }
    auto stored = kj::newPromiseAndFulfiller<void>();
    stored_ = kj::mv(stored.fulfiller);
    ticket_ = access_.answers().add(lane_, [this] {
      store_results();
      stored_->fulfill();
      return bytes_;
    });
    return kj::mv(stored.promise);
  }

  void store_results() {
    const Reader reader(access_.table(), *connection_.caller);
    for (size_t i = 0; i < open_.size(); ++i) {
      if (!running_[i].is_finished()) continue;
      SessionResult result = running_[i].take_result();
      if (auto* renewed = std::get_if<Renewed>(&result)) {
        open_[i]->result = with_holds(*open_[i], reader, std::move(*renewed));
      } else {
        open_[i]->result = std::move(result);
      }
    }
  }

  SessionResult with_holds(const SessionCall& call, const Reader& reader, Renewed&& result) {
    if (bytes_ >= rpc::kMaxSessionResultBytes) return LeftOut{};
    if (needs_holds(call, result.answer)) {
      const bool is_long = has_many_holds(call);
      if (is_long && holds_ >= rpc::kMaxSessionResultHolds) return LeftOut{};
      if (locks::Refusal refusal = list_holds(call, reader, result)) {
        access_.call_stats().refused(*refusal);
        return std::move(*refusal);
      }
      if (is_long) holds_ += result.lease.holds.size();
    }
    bytes_ += renewed_bytes(result);
    return std::move(result);
  }

  locks::Refusal list_holds(const SessionCall& call, const Reader& reader, Renewed& result) const {
    if (auto refusal = fill_holds(access_.node(), reader, call.lease, result.lease)) return refusal;
    if (!result.lease.is_truncated()) return std::nullopt;
    for (Hold& grant : unlisted_grants(call, result)) {
      if (auto refusal = reader.refuse_name(grant.first)) return refusal;
      if (!access_.table().is_current(grant.first, grant.second)) continue;
      result.lease.holds.push_back(std::move(grant));
    }
    return std::nullopt;
  }

  ClientConnection& connection_;
  NodeAccess& access_;
  const std::shared_ptr<AnswerQueue::Lane> lane_;
  SessionCalls& list_;

  std::vector<SessionCall*> open_;
  kj::Array<RunningCall> running_;  // one for each of open_
  size_t finished_ = 0;
  size_t awaited_ = 0;  // the second phase begins when so many have finished
  kj::PromiseFulfillerPair<void> replied_ = kj::newPromiseAndFulfiller<void>();
  kj::Promise<void> partial_timer_ = nullptr;

  kj::Own<kj::PromiseFulfiller<void>> stored_;
  AnswerQueue::Ticket ticket_;
  size_t bytes_ = 0;  // of the results so far
  size_t holds_ = 0;  // in their long lists
};

}  // namespace

kj::Promise<void> run_session_calls(ClientConnection& connection,
                                    std::shared_ptr<AnswerQueue::Lane> lane, SessionCalls& list) {
  auto running = kj::heap<RunningList>(connection, std::move(lane), list);
  auto done = running->run();
  return done.attach(kj::mv(running));
}

bool needs_holds(const SessionCall& call, const std::optional<locks::Answer>& answer) {
  const auto* error = answer ? std::get_if<base::Error>(&*answer) : nullptr;
  if (error == nullptr) return true;
  // A put may name any lease. Reading the session's own lease shows whether it was that one.
  return call.body_as<locks::Txn>() && error->code == base::ErrorCode::kLeaseNotFound;
}

std::vector<Hold> unlisted_grants(const SessionCall& call, const Renewed& result) {
  std::vector<Hold> unlisted;
  const auto* acquire = call.body_as<locks::Acquire>();
  const auto* granted = result.answer ? std::get_if<locks::Granted>(&*result.answer) : nullptr;
  if (acquire == nullptr || granted == nullptr) return unlisted;
  // A stored response may be that of another command with the same number.
  for (size_t i = 0; i < std::min(acquire->locks.size(), granted->tokens.size()); ++i) {
    const std::string& lock = acquire->locks[i].name;
    const auto is_grant = [&](const Hold& hold) {
      return hold.second == granted->tokens[i] && hold.first == lock;
    };
    if (std::ranges::any_of(result.lease.holds, is_grant)) continue;
    unlisted.emplace_back(lock, granted->tokens[i]);
  }
  return unlisted;
}

size_t renewed_bytes(const Renewed& result) {
  constexpr size_t kBytesPerHold = 24;  // besides the lock's name
  size_t bytes = result.answer ? response_bytes(*result.answer) : 0;
  for (const Hold& hold : result.lease.holds) bytes += kBytesPerHold + hold.first.size();
  return bytes;
}

}  // namespace holdfast::daemon

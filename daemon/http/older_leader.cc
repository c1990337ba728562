#include "daemon/http/older_leader.h"

#include <kj/vector.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "daemon/http/changes.h"
#include "daemon/http/sessions.h"
#include "rpc/limits.h"
#include "rpc/wire/convert.h"

namespace holdfast::daemon::http {
namespace {

using SentCommand = kj::Promise<capnp::Response<wire::ClientRecord::CommandResults>>;

constexpr auto kPollQueueEvery = 50 * kj::MILLISECONDS;

// What the calls of one list share.
struct OlderList {
  kj::Timer& timer;
  UpstreamCell& leader;
  const bool has_rules;
  const bool waits;  // for the grant of a queued acquire
  const bool is_low_priority;
  const kj::TimePoint poll_from;
  size_t holds = 0;  // in the leases that were read separately
};

class OlderCall {
 public:
  OlderCall(OlderList& list, SessionCall& call) : list_(list), call_(call) {}

  kj::Promise<void> run() {
    auto renewal = renew();
    std::optional<SentCommand> sent;
    if (accompanies_renewal()) sent = send_command();
    return renewal
        .then([this, sent = kj::mv(sent)]() mutable { return after_renewal(kj::mv(sent)); })
        .then([this] { return call_.result ? kj::READY_NOW : list_holds(); })
        .then([this] {
          if (!call_.result) call_.result = std::move(renewed_);
        });
  }

 private:
  // A8, without early acquires, which the leader may not know. Waiting for the renewal costs two
  // round trips, which with a distant leader can exceed the request's timeout.
  bool accompanies_renewal() const {
    if (call_.body_as<locks::Release>()) return true;
    return call_.command && !call_.body_as<locks::Txn>() && !list_.has_rules;
  }

  kj::Promise<void> after_renewal(std::optional<SentCommand> sent) {
    if (!call_.result) {
      return call_.command ? await(sent ? kj::mv(*sent) : send_command()) : kj::READY_NOW;
    }
    const bool is_denied =
        std::get<base::Error>(*call_.result).code == base::ErrorCode::kPermissionDenied;
    if (!is_denied || !call_.body_as<locks::Release>()) return kj::READY_NOW;
    // A8: the release may remove the forbidden hold that made the renewal fail.
    call_.result.reset();
    return await(kj::mv(*sent)).then([this] {
      is_listed_ = false;  // L7: that list is older than the next renewal
      return renew();
    });
  }

  kj::Promise<void> renew() {
    auto request = list_.leader.capability.renewRequest(kSmallRequest);
    request.initLeases(1).set(0, call_.lease.value);
    request.setClient(call_.client.value);
    return request.send().then([this](auto&& results) {
      if (results.hasError()) {
        call_.result = rpc::read_error(results.getError());
      } else if (results.hasRefusal()) {
        call_.result = rpc::read_error(results.getRefusal());
      } else if (results.getAlive().size() != 1 || !results.getAlive()[0]) {
        call_.result = locks::lease_not_found(call_.lease);
      } else if (results.getHolds().size() == 1) {
        hold_count_ = results.getHolds()[0];
      }
    });
  }

  bool may_queue() const {
    const auto* acquire = call_.body_as<locks::Acquire>();
    return acquire != nullptr && acquire->wait;
  }

  SentCommand send_command() const {
    auto request = command_request(list_.leader, *call_.command);
    request.setReturnsQueued(may_queue() && !list_.waits);
    request.setShowLease(call_.lease.value);
    return request.send();
  }

  kj::Promise<void> await(SentCommand sent) {
    auto answered = sent.then([this](auto&& results) {
      if (!results.getQueued()) renewed_.answer = rpc::read_answer(results.getAnswer());
      is_listed_ = results.hasLease();
      if (is_listed_) renewed_.lease = read_lease_holds(results.getLease());
    });
    return may_queue() ? answered.exclusiveJoin(when_queued(list_.poll_from)) : kj::mv(answered);
  }

  // Resolves at `at`, or later once the acquire is really queued, which a slow disk can delay.
  // Leaders before 0.6.0 ignore `returnsQueued`, so a list that doesn't wait needs this too.
  kj::Promise<void> when_queued(kj::TimePoint at) {
    return list_.timer.atTime(at).then([this]() -> kj::Promise<void> {
      if (!reserve_holds()) return kj::READY_NOW;
      return read_lease().then([this](LeaseResponse&& read) -> kj::Promise<void> {
        if (read.hasError() || read.getLease().getWaits() != 0) return kj::READY_NOW;
        return when_queued(list_.timer.now() + kPollQueueEvery);
      });
    });
  }

  // Limits the memory that the list's reads take. Returns false if the call is left out.
  bool reserve_holds() {
    if (has_reserved_) return true;
    if (list_.holds >= rpc::kMaxSessionResultHolds) {
      call_.result = LeftOut{};
      return false;
    }
    list_.holds += hold_count_;
    has_reserved_ = true;
    return true;
  }

  kj::Promise<LeaseResponse> read_lease() const {
    return read_own_lease(list_.leader, call_.lease, !list_.is_low_priority);
  }

  kj::Promise<void> list_holds() {
    if (is_listed_ || !needs_holds(call_, renewed_.answer)) return kj::READY_NOW;
    if (!reserve_holds()) return kj::READY_NOW;
    return read_lease().then([this](LeaseResponse&& read) -> kj::Promise<void> {
      if (read.hasError()) {
        call_.result = rpc::read_error(read.getError());
        return kj::READY_NOW;
      }
      renewed_.lease = read_lease_holds(read.getLease());
      // The first leaders don't report the count, so their lists may always be truncated.
      if (renewed_.lease.holds.size() == renewed_.lease.hold_count) return kj::READY_NOW;
      unlisted_ = unlisted_grants(call_, renewed_);
      return add_unlisted(0);
    });
  }

  // Adds the grants from this index on to a truncated list, if they are still held.
  kj::Promise<void> add_unlisted(size_t index) {
    if (index == unlisted_.size()) return kj::READY_NOW;
    auto request = list_.leader.capability.verifyRequest();
    request.setName(unlisted_[index].first);
    request.setToken(unlisted_[index].second.value);
    return request.send().then([this, index](auto&& results) -> kj::Promise<void> {
      if (results.hasError()) {
        call_.result = rpc::read_error(results.getError());
        return kj::READY_NOW;
      }
      if (results.getValid()) renewed_.lease.holds.push_back(unlisted_[index]);
      return add_unlisted(index + 1);
    });
  }

  OlderList& list_;
  SessionCall& call_;  // a step that fails sets its result, and the other steps are then skipped
  Renewed renewed_;
  bool is_listed_ = false;   // the holds came with the command's response
  uint32_t hold_count_ = 0;  // as reported by the renewal
  bool has_reserved_ = false;
  std::vector<Hold> unlisted_;
};

}  // namespace

kj::Promise<void> ask_older_leader(kj::Timer& timer, UpstreamCell& leader, bool has_rules,
                                   SessionCalls& list) {
  const kj::TimePoint poll_from =
      timer.now() + std::max(list.wait_ms, kShortestWaitMs) * kj::MILLISECONDS;
  auto shared = kj::heap<OlderList>(
      OlderList{timer, leader, has_rules, list.wait_ms != 0, list.is_low_priority, poll_from});
  kj::Vector<kj::Promise<void>> done;
  for (SessionCall& call : list.calls) {
    if (call.result) continue;
    auto older = kj::heap<OlderCall>(*shared, call);
    auto finished = older->run();
    // Evaluate eagerly, or joinPromises() would delay each result until all calls have finished.
    done.add(finished.attach(kj::mv(older)).eagerlyEvaluate(nullptr));
  }
  return kj::joinPromises(done.releaseAsArray()).attach(kj::mv(shared));
}

}  // namespace holdfast::daemon::http

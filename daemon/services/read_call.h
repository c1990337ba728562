// A client's read: it waits until this node may answer, and then for its turn (answer_queue.h).
#pragma once

#include <kj/async.h>

#include <memory>

#include "daemon/services/waiting_call.h"

namespace holdfast::daemon {

using AnswerLane = std::shared_ptr<AnswerQueue::Lane>;

enum class ReadBy : uint8_t { kLeader, kAnyNode, kStaleState };

template <class Context>
size_t result_bytes(Context& context) {
  return context.getResults().totalSize().wordCount * sizeof(capnp::word);
}

// Lives in the promise that the RPC system holds. `fill` writes the results.
template <class Context>
class ReadCall final : public Call {
 public:
  using Fill = std::function<void(Context&)>;

  ReadCall(kj::PromiseFulfiller<void>& fulfiller, NodeAccess& access, AnswerLane lane,
           Context context, Fill fill, ReadBy by)
      : fulfiller_(fulfiller),
        access_(access),
        lane_(std::move(lane)),
        context_(context),
        fill_(std::move(fill)),
        by_(by) {
    if (by == ReadBy::kStaleState) {
      queue_up();
      return;
    }
    ref_ = access.begin(*this);
    by == ReadBy::kLeader ? access.read(ref_) : access.read_here(ref_);
    waiting_ = access.call_stats().begin();
  }
  ~ReadCall() {
    if (*alive_ && ref_ != 0) access_.drop(ref_);
  }

  void on_reply(const node::ReadReply& reply) override {
    access_.call_stats().answered(waiting_);
    if (reply.error) return refuse(*reply.error);
    queue_up();
  }

 private:
  void queue_up() {
    ticket_ = access_.answers().add(lane_, [this] { return answer(); });
  }

  size_t answer() {
    // What is left of a lease only the leader knows, and an adopter goes by that.
    if (by_ == ReadBy::kLeader && !access_.node().active()) {
      refuse({base::ErrorCode::kNotLeader, "this node is no longer the leader", {}});
      return 0;
    }
    if (!fulfiller_.rejectIfThrows([this] { fill_(context_); })) return 0;
    // What is read may be an error: there is no such lease, a name isn't one.
    const auto results = context_.getResults().asReader();
    if (results.hasError()) access_.call_stats().refused(rpc::read_error(results.getError()));
    fulfiller_.fulfill();
    return result_bytes(context_);
  }

  void refuse(const base::Error& error) {
    refuse_call(access_, error, context_.getResults());
    fulfiller_.fulfill();
  }

  kj::PromiseFulfiller<void>& fulfiller_;
  NodeAccess& access_;
  const std::shared_ptr<const bool> alive_ = access_.alive();
  const AnswerLane lane_;
  Context context_;
  const Fill fill_;
  const ReadBy by_;
  node::ClientRef ref_ = 0;
  CallStats::Waiting waiting_;
  AnswerQueue::Ticket ticket_;
};

}  // namespace holdfast::daemon

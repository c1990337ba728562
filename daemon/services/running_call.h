// RunningCall: takes one session call through its renewal and its command, in the order of A8.
#pragma once

#include <kj/async.h>
#include <kj/time.h>

#include <cstddef>
#include <optional>

#include "daemon/services/client_commands.h"
#include "daemon/services/session_calls.h"

namespace holdfast::daemon {

class RunningCall final : public Call {
 public:
  class Observer {
   public:
    // Called once for each call, from a reply handler. It must not pass an event to the node.
    virtual void on_call_finished() = 0;

   protected:
    ~Observer() = default;
  };

  // Passes the first requests to the node. A queued acquire waits for its grant until `wait_until`.
  RunningCall(ClientConnection& connection, const SessionCall& call, kj::TimePoint wait_until,
              Observer& observer);
  ~RunningCall();
  KJ_DISALLOW_COPY(RunningCall);

  bool is_finished() const { return is_finished_; }
  // The result of a finished call, without the lease's holds.
  SessionResult take_result();

 private:
  // A request that the node has yet to respond to.
  struct Pending {
    node::ClientRef ref = 0;
    CallStats::Waiting waiting;
  };

  void renew();
  void submit(bool is_early);
  void on_reply(const node::RenewReply& reply) override;
  void on_reply(const node::CommandReply& reply) override;
  void on_queued() override;
  void keep(const locks::Answer& answer);
  void advance();
  void finish();
  void drop_pending();
  void drop(std::optional<Pending>& request);

  ClientConnection& connection_;
  NodeAccess& access_;
  const SessionCall& call_;
  const kj::TimePoint wait_until_;
  Observer& observer_;

  std::optional<Pending> renewal_;
  bool is_renewed_ = false;
  bool may_renew_again_ = false;
  locks::Refusal refusal_;

  std::optional<Pending> command_;
  bool is_early_ = false;
  bool is_wait_over_ = false;  // the command is queued, and `wait_until_` has passed
  std::optional<locks::Answer> answer_;
  size_t kept_bytes_ = 0;  // this call's share of ClientConnection::kept_answer_bytes

  bool is_finished_ = false;
  kj::Promise<void> next_request_ = nullptr;
  kj::Promise<void> wait_timer_ = nullptr;
};

// About how many bytes a command's response takes.
size_t response_bytes(const locks::Answer& answer);

}  // namespace holdfast::daemon

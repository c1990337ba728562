#include "daemon/services/running_call.h"

#include <utility>

#include "lockcore/locks/refusal.h"
#include "rpc/limits.h"

namespace holdfast::daemon {
namespace {

constexpr uint16_t kCellRenew = 2;  // the metrics time a renewal as the method with this ordinal
// A response up to this size is always kept, so that others' large responses don't delay it.
constexpr size_t kSmallResponseBytes = 4096;

enum class Submission : uint8_t { kWithRenewal, kEarly, kAfterRenewal };

// A command usually accompanies the renewal, because one that names an expired lease fails anyway.
Submission submission_of(const SessionCall& call, const NodeAccess& access) {
  // A holder can always release, and may have to before its lease can be renewed again.
  if (call.body_as<locks::Release>()) return Submission::kWithRenewal;
  // A transaction need not name the lease.
  if (call.body_as<locks::Txn>()) return Submission::kAfterRenewal;
  // A leader that isn't active yet may not have applied the command that enabled the rules.
  if (!access.node().active()) return Submission::kAfterRenewal;
  if (!access.rules_enabled()) return Submission::kWithRenewal;
  // A8: the rules block the renewal of a lease with a forbidden hold, but apply() doesn't check for
  // such holds. For an early acquire, the leader does.
  const bool may_go_early = call.body_as<locks::Acquire>() && access.node().takes_early_acquires();
  return may_go_early ? Submission::kEarly : Submission::kAfterRenewal;
}

}  // namespace

RunningCall::RunningCall(ClientConnection& connection, const SessionCall& call,
                         kj::TimePoint wait_until, Observer& observer)
    : connection_(connection),
      access_(connection.access),
      call_(call),
      wait_until_(wait_until),
      observer_(observer),
      may_renew_again_(call.body_as<locks::Release>() != nullptr) {
  renew();
  if (!call.command) return;
  const Submission submission = submission_of(call, access_);
  if (submission != Submission::kAfterRenewal) submit(submission == Submission::kEarly);
}

RunningCall::~RunningCall() {
  connection_.kept_answer_bytes -= kept_bytes_;
  if (*connection_.access_alive) drop_pending();
}

SessionResult RunningCall::take_result() {
  HF_ASSERT(is_finished_);
  if (refusal_) return std::move(*refusal_);
  return Renewed{std::move(answer_)};
}

void RunningCall::renew() {
  const node::ClientRef ref = access_.begin(*this);
  access_.renew(ref, {{call_.lease}, call_.client, connection_.via, principal_of(connection_)});
  CallStats& stats = access_.call_stats();
  renewal_ = {ref, stats.begin(stats.cell[kCellRenew])};
}

void RunningCall::submit(bool is_early) {
  locks::Command command = *call_.command;
  command.is_early = is_early_ = is_early;
  // complete() rejects only commands that change the access rules, which no session sends.
  const locks::Refusal rejected = complete(connection_, command);
  HF_ASSERT(!rejected);
  const node::ClientRef ref = access_.begin(*this);
  access_.command(ref, std::move(command));
  CallStats& stats = access_.call_stats();
  command_ = {ref, stats.begin(stats.of(call_.command->body))};
}

void RunningCall::on_reply(const node::RenewReply& reply) {
  access_.call_stats().answered(renewal_->waiting);
  renewal_.reset();
  locks::Refusal refusal = reply.error ? reply.error : reply.refusal;
  if (refusal) {
    access_.call_stats().refused(*refusal);
  } else if (reply.leases.front() != node::Renewal::kAlive) {
    refusal = locks::lease_not_found(call_.lease);
  }
  is_renewed_ = !refusal;
  if (is_renewed_) return advance();
  // A8: the release may remove the forbidden hold that made the renewal fail.
  if (refusal->code == base::ErrorCode::kPermissionDenied && may_renew_again_) {
    may_renew_again_ = false;
    return advance();
  }
  refusal_ = std::move(refusal);
  finish();
}

void RunningCall::on_reply(const node::CommandReply& reply) {
  access_.call_stats().answered(command_->waiting);
  command_.reset();
  wait_timer_ = nullptr;
  is_wait_over_ = false;
  const base::Error* error = node::error_of(reply);
  // A8: the leader has dropped the early acquire, so it must follow a renewal after all. One that
  // has succeeded already doesn't count, since a later revocation may be the reason for the drop.
  if (is_early_ && error != nullptr && error->code == base::ErrorCode::kUnavailable) {
    is_renewed_ = false;
    return advance();
  }
  if (error != nullptr) access_.call_stats().refused(*error);
  const locks::Refusal instead =
      CommandEnd(connection_, *call_.command).settle(access_, reply.answer);
  instead ? keep(*instead) : keep(reply.answer);
  advance();
}

void RunningCall::on_queued() {
  // Another kind of command would get the response of that acquire, after an unlimited wait.
  if (!call_.body_as<locks::Acquire>()) {
    drop(command_);
    answer_ = base::Error{
        base::ErrorCode::kUnavailable, "a queued acquire has the same operation number", {}};
    return advance();
  }
  if (access_.timer().now() >= wait_until_) {
    is_wait_over_ = true;
    return advance();
  }
  auto end_wait = [this] {
    is_wait_over_ = true;
    if (*connection_.access_alive) advance();
  };
  wait_timer_ = access_.timer().atTime(wait_until_).then(kj::mv(end_wait)).eagerlyEvaluate(nullptr);
}

// G10: a response stays in memory until its list is complete, which the client can delay. The state
// machine has stored the response, so a retry gets one that can't be kept now.
void RunningCall::keep(const locks::Answer& answer) {
  const size_t bytes = response_bytes(answer);
  if (bytes > kSmallResponseBytes) {
    if (connection_.kept_answer_bytes >= rpc::kMaxKeptAnswerBytes) {
      answer_ = base::Error{base::ErrorCode::kUnavailable,
                            "too many large responses are pending on this connection",
                            {}};
      return;
    }
    kept_bytes_ = bytes;
    connection_.kept_answer_bytes += bytes;
  }
  answer_ = answer;
}

void RunningCall::advance() {
  if (is_finished_ || renewal_) return;
  if (is_renewed_ && (!call_.command || answer_ || is_wait_over_)) return finish();
  if (command_) return;
  // Replies arrive while the driver iterates over the node's effects, which a request would change.
  auto send = [this] {
    if (!*connection_.access_alive) return;
    is_renewed_ ? submit(/*is_early=*/false) : renew();
  };
  next_request_ = kj::evalLater(kj::mv(send)).eagerlyEvaluate(nullptr);
}

void RunningCall::finish() {
  if (command_ && is_wait_over_) access_.call_stats().answered(command_->waiting);
  drop_pending();
  is_finished_ = true;
  observer_.on_call_finished();
}

void RunningCall::drop_pending() {
  drop(renewal_);
  drop(command_);
}

void RunningCall::drop(std::optional<Pending>& request) {
  if (request) access_.drop(request->ref);
  request.reset();
}

size_t response_bytes(const locks::Answer& answer) {
  size_t bytes = locks::answer_bytes(answer);
  if (const auto* granted = std::get_if<locks::Granted>(&answer)) {
    bytes += granted->tokens.size() * sizeof(base::Token);
    for (const auto& numbers : granted->permit_numbers) bytes += numbers.size() * sizeof(uint32_t);
  } else if (const auto* error = std::get_if<base::Error>(&answer)) {
    bytes += error->message.size();
    for (const auto& [name, value] : error->detail) bytes += name.size() + value.size();
  }
  return bytes;
}

}  // namespace holdfast::daemon

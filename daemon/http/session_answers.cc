#include "daemon/http/session_answers.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "lockcore/base/error_text.h"
#include "lockcore/locks/refusal.h"
#include "rpc/results/from_wire.h"
#include "rpc/results/to_json.h"

namespace holdfast::daemon::http {
namespace {

using base::ErrorCode;

// -- successful changes ---------------------------------------------------------------------------

void write_grants(rpc::JsonWriter& out, const locks::Acquire& asked,
                  const locks::Granted& granted) {
  out.begin_array("granted");
  for (size_t i = 0; i < asked.locks.size(); ++i) {
    out.begin_object().text("lock", asked.locks[i].name).large("token", granted.tokens[i].value);
    if (i < granted.permit_numbers.size())
      rpc::write_permit_numbers(out, granted.permit_numbers[i]);
    out.end_object();
  }
  out.end_array();
}

// Restores the keys and values that the client sent, which the stored response omits.
TxnResult txn_result(const locks::Txn& asked, const locks::TxnDone& done) {
  using Kind = locks::OpResult::Kind;
  const std::vector<locks::TxnOp>& operations = done.succeeded ? asked.then : asked.orelse;
  TxnResult result{done.succeeded, done.revision.value, {}};
  for (size_t i = 0; i < operations.size(); ++i) {
    auto [kind, row] = done.results[i];
    if (kind == Kind::kStored && row.key.empty()) row.key = operations[i].key;
    if (kind == Kind::kStored) row.value = operations[i].value;
    TxnOpResult& each = result.results.emplace_back();
    each.kind = static_cast<TxnOp::Kind>(operations[i].kind);
    each.removed = kind == Kind::kDeleted;
    if (kind == Kind::kStored || kind == Kind::kFound) each.pair = rpc::key_info(std::move(row));
  }
  return result;
}

// Whether the response has the shape that the command expects. It may not if two different requests
// with the same seq have the same hash, and so share one stored response.
bool answer_fits(const locks::Body& body, const locks::Answer& answer) {
  if (const auto* acquire = std::get_if<locks::Acquire>(&body)) {
    const auto* granted = std::get_if<locks::Granted>(&answer);
    return granted != nullptr && granted->tokens.size() == acquire->locks.size();
  }
  if (const auto* txn = std::get_if<locks::Txn>(&body)) {
    const auto* done = std::get_if<locks::TxnDone>(&answer);
    return done != nullptr &&
           done->results.size() == (done->succeeded ? txn->then : txn->orelse).size();
  }
  return std::holds_alternative<locks::Release>(body)
             ? std::holds_alternative<locks::Done>(answer)
             : std::holds_alternative<locks::WaitCancelled>(answer);
}

// -- failed changes -------------------------------------------------------------------------------

// Rewords an error for HTTP clients. The state machine's messages are stored and can't change (M1).
std::string why_not_granted(const base::Error& error) {
  if (error.code == ErrorCode::kDeadlock) return error.message;
  const std::string lock = base::error_detail(error, "lock");
  if (error.code == ErrorCode::kLockDelay) {
    return fmt::format(
        "lock \"{}\" is unavailable for up to {} ms, because its last "
        "holder lost it and may still be writing (lock-delay or forced release)",
        lock, base::error_detail(error, "remainingMs"));
  }
  if (const std::string reason = base::error_detail(error, "reason"); !reason.empty()) {
    return fmt::format("lock \"{}\" can't be granted while the prefix \"{}\" is drained: {}", lock,
                       base::error_detail(error, "drain"), reason);
  }
  return fmt::format("lock \"{}\" can't be granted without waiting", lock);
}

// `error` is the command's. The session's lease exists, because it was renewed.
base::Error reworded(const base::Error& error, const SessionCall& call, uint64_t seq) {
  switch (error.code) {
    case ErrorCode::kUnknownClient: return of_another_name();
    case ErrorCode::kWouldBlock:
    case ErrorCode::kLockDelay:
    case ErrorCode::kDeadlock:
      return {error.code,
              fmt::format("{}; resending seq {} returns this same response, so a new attempt needs "
                          "a higher seq",
                          why_not_granted(error), seq),
              error.detail};
    case ErrorCode::kCancelled:
      return {ErrorCode::kCancelled,
              fmt::format("seq {} was cancelled or superseded by a higher seq, so this request has "
                          "no further effect",
                          seq),
              {}};
    case ErrorCode::kLeaseNotFound:
      if (!call.body_as<locks::Txn>()) return error;
      // The usual status, 410, would tell the client that its own session has ended.
      return {ErrorCode::kConflict,
              "a put refers to a lease other than the session's, and " + error.message,
              error.detail};
    default: return error;
  }
}

locks::Refusal refusal_of_change(const SessionCall& call, const Renewed& result, uint64_t seq) {
  if (!result.answer) return std::nullopt;
  if (const auto* error = std::get_if<base::Error>(&*result.answer)) {
    return reworded(*error, call, seq);
  }
  if (!call.command || !answer_fits(call.command->body, *result.answer)) return unfitting_answer();
  // A stored response can be old, so check that its grants are still held.
  const std::vector<Hold> lost = unlisted_grants(call, result);
  if (lost.empty()) return std::nullopt;
  const auto& [lock, token] = lost.front();
  return base::Error{
      ErrorCode::kNotHeld,
      fmt::format("lock \"{}\" was granted with token {}, but has since been released or lost",
                  lock, token.value),
      {{"lock", lock}}};
}

}  // namespace

Answer session_answer(const SessionId& session, uint64_t seq, const SessionCall& call) {
  if (const auto* refusal = std::get_if<base::Error>(&*call.result)) return error_answer(*refusal);
  if (std::holds_alternative<LeftOut>(*call.result)) return error_answer(left_out_of_batch());
  const auto& result = std::get<Renewed>(*call.result);
  if (const auto refusal = refusal_of_change(call, result, seq)) return error_answer(*refusal);

  rpc::JsonWriter out;
  out.begin_object();
  const bool is_queued = call.command && !result.answer;
  if (is_queued) {
    rpc::write_error(out, "queued",
                     "the request keeps its place in the queue: send it again, or cancel it", {});
  } else if (const auto* acquire = call.body_as<locks::Acquire>()) {
    write_grants(out, *acquire, std::get<locks::Granted>(*result.answer));
  } else if (const auto* txn = call.body_as<locks::Txn>()) {
    rpc::write_fields(out, txn_result(*txn, std::get<locks::TxnDone>(*result.answer)));
  }
  write_renewal(out, session, result.lease);
  return json_answer(out, is_queued ? 423 : 200);
}

void write_renewal(rpc::JsonWriter& out, const SessionId& session, const LeaseHolds& lease) {
  // The TTL in the session ID comes from the client, so use the lease's real TTL if it is shorter.
  out.count("validForMs", valid_for_ms(std::min(session.ttl_ms, lease.ttl_ms)));
  out.begin_array("holds");
  for (const auto& [lock, token] : lease.holds) {
    out.begin_object().text("lock", lock).large("token", token.value).end_object();
  }
  out.end_array();
  if (lease.is_truncated()) out.count("holdCount", lease.hold_count);
}

base::Error left_out_of_batch() {
  return unavailable(
      "the response is too large to include this session's locks; the outcome "
      "is unknown: send the same change again, outside a batch");
}

base::Error of_another_name() {
  return {
      ErrorCode::kPermissionDenied, "the session belongs to another authenticated identity", {}};
}

base::Error unfitting_answer() {
  return {ErrorCode::kInternal, "the cell's response doesn't match the request", {}};
}

}  // namespace holdfast::daemon::http

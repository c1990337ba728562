#include "daemon/http/outcome.h"

#include <algorithm>

#include "lockcore/base/error_text.h"
#include "rpc/results/to_json.h"

namespace holdfast::daemon::http {
namespace {

// True if no retry of a request that hit this limit can take effect, because the rejection is
// recorded in the log or the request alone exceeds the limit. Other limits may admit a retry.
bool is_final_limit(const base::Error& error) {
  constexpr std::string_view kFinal[] = {
      "clients",       "holds",           "holdsPerLease",   "keyBytes",       "keys",
      "leases",        "locksPerAcquire", "sequenceNumbers", "txnAnswerBytes", "txnBytes",
      "txnOperations", "valueBytes",      "waitersPerLock"};
  if (error.detail.empty()) return false;
  const std::string_view limit = error.detail.front().second;
  return limit.starts_with("quota") || std::ranges::find(kFinal, limit) != std::end(kFinal);
}

unsigned status_for(const base::Error& error) {
  using Code = base::ErrorCode;
  switch (error.code) {
    case Code::kInvalidArgument: return 400;
    case Code::kPermissionDenied:
    case Code::kUnauthenticated: return 403;
    case Code::kWouldBlock:
    case Code::kLockDelay:
    case Code::kDeadlock:
    case Code::kNotHeld:
    case Code::kCancelled:
    case Code::kConflict: return 409;
    case Code::kLeaseNotFound:
    case Code::kCompacted: return 410;
    case Code::kResourceExhausted: return is_final_limit(error) ? 429 : 503;
    case Code::kUnsupported: return 501;
    case Code::kTimeout:
    case Code::kNotLeader:
    case Code::kUnknownClient:
    case Code::kUnavailable: return 503;
    case Code::kInternal: break;
  }
  return 500;
}

}  // namespace

Answer json_answer(rpc::JsonWriter& object, unsigned status) {
  return {status, object.end_object().take() + "\n", "application/json"};
}

Answer error_answer(unsigned status, std::string_view code, std::string_view message) {
  rpc::JsonWriter out;
  rpc::write_error(out.begin_object(), code, message, {});
  return json_answer(out, status);
}

Answer error_answer(const base::Error& error) {
  rpc::JsonWriter out;
  rpc::write_error(out.begin_object(), base::error_code_name(error.code), base::error_text(error),
                   error.detail);
  return json_answer(out, status_for(error));
}

Answer answer_of(Outcome&& outcome) {
  const auto* error = std::get_if<base::Error>(&outcome);
  return error == nullptr ? std::get<Answer>(std::move(outcome)) : error_answer(*error);
}

}  // namespace holdfast::daemon::http

// The result of an API request, and the mapping of errors to HTTP statuses and JSON.
#pragma once

#include <string>
#include <string_view>
#include <variant>

#include "daemon/http/message.h"
#include "lockcore/base/error.h"
#include "rpc/json/writer.h"

namespace holdfast::daemon::http {

using Outcome = std::variant<Answer, base::Error>;

// Closes `object`, which the caller has opened and filled, and returns it as a response.
Answer json_answer(rpc::JsonWriter& object, unsigned status = 200);
// For errors that are specific to HTTP, and so have no base::ErrorCode.
Answer error_answer(unsigned status, std::string_view code, std::string_view message);
Answer error_answer(const base::Error& error);
Answer answer_of(Outcome&& outcome);

inline base::Error unavailable(std::string why) {
  return {base::ErrorCode::kUnavailable, std::move(why), {}};
}

}  // namespace holdfast::daemon::http

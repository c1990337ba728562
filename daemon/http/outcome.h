// What a request to the API comes to, and the status and JSON of each error.
#pragma once

#include <string>
#include <string_view>
#include <variant>

#include "daemon/http/message.h"
#include "lockcore/base/error.h"
#include "rpc/json/writer.h"

namespace holdfast::daemon::http {

using Outcome = std::variant<Answer, base::Error>;

// `object` is begun and has its fields.
Answer json_answer(rpc::JsonWriter& object, unsigned status = 200);
// For what only HTTP can have wrong.
Answer error_answer(unsigned status, std::string_view code, std::string_view message);
Answer error_answer(const base::Error& error);
Answer answer_of(Outcome&& outcome);

inline base::Error unavailable(std::string why) {
  return {base::ErrorCode::kUnavailable, std::move(why), {}};
}

}  // namespace holdfast::daemon::http

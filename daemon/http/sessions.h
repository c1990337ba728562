// The routes that change something. Each goes through ClientRecord.command.
#pragma once

#include <string_view>

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

// The path of a session is this and its id.
constexpr std::string_view kSessionsPath = "/v1/sessions/";

Handler post_session;
Handler post_renew;
Handler post_acquire;
Handler post_release;
Handler post_cancel;
Handler post_txn;
Handler delete_session;

}  // namespace holdfast::daemon::http

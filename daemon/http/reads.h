// The read-only routes. Each calls the Cell capability with the caller's identity.
#pragma once

#include "daemon/http/exchange.h"

namespace holdfast::daemon::http {

Handler get_whoami;
Handler get_policies;
Handler get_leases;
Handler get_waits;
Handler get_locks;
Handler get_lock;
Handler get_why;
Handler get_verify;
Handler get_keys;
Handler get_key;
Handler get_events;

}  // namespace holdfast::daemon::http
